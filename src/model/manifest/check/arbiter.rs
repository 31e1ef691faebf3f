//! The clusters that may have an arbiter.

use super::{Found, Weight};
use crate::manifest::document::Spec;

pub(super) fn arbiter(spec: &Spec, found: &mut Found<'_>) {
    let Some(masters) = &spec.masters else { return };
    let roles = masters.value.iter().enumerate().filter_map(|(at, master)| Some((at, master.value.role.as_ref()?)));
    for (earlier, (at, role)) in roles.filter(|(_, role)| !role.value.is_server()).enumerate() {
        let [why, instead] = if earlier > 0 {
            ["a cluster has at most one", "remove this 'role'"]
        } else if ![3, 5].contains(&masters.value.len()) {
            ["it needs two or four servers beside it", "list 3 or 5 masters, the arbiter included"]
        } else if spec.migration.is_some() {
            ["a migration takes over only servers", "remove this 'role', and replace that master after the migration"]
        } else {
            continue;
        };
        let words = ["this arbiter is refused", why, instead].map(String::from);
        found.add(Weight::Unsafe, "arbiter", &format!("spec.masters[{at}].role"), &role.place, words);
    }
}
