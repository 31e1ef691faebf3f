//! Advice for the administrator about the cluster, for some time soon.

use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use serde::{Deserialize, Serialize};

/// Something that the administrator should do some time soon.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Advice {
    /// The stable code of the cause.
    #[serde(default)]
    pub code: Code,
    /// The fact that the advice is about.
    pub what: String,
    /// The act that remedies it.
    pub remedy: String,
}

impl Advice {
    /// Returns one advice for all masters of which the same is said; the words (fact, remedy) follow a master's name.
    pub fn about_masters<'a>(
        code: Code,
        said: impl IntoIterator<Item = (&'a NodeName, (String, String))>,
    ) -> Vec<Self> {
        let mut groups: Vec<((String, String), Vec<&NodeName>)> = Vec::new();
        for (name, words) in said {
            match groups.iter_mut().find(|(known, _)| *known == words) {
                Some((_, names)) => names.push(name),
                None => groups.push((words, vec![name])),
            }
        }
        groups
            .into_iter()
            .map(|((what, remedy), names)| Self { code, what: format!("{} {what}", subject(&names)), remedy })
            .collect()
    }
}

/// Returns a subject in the singular, however many they are.
fn subject(names: &[&NodeName]) -> String {
    let names: Vec<_> = names.iter().map(|name| name.as_str()).collect();
    match names.as_slice() {
        [most @ .., last] if !most.is_empty() => format!("each of {} and {last}", most.join(", ")),
        names => names.concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_the_same_for_several_masters_is_said_once() {
        let names: Vec<NodeName> = ["m1", "m2", "m3", "m4"].map(|name| name.parse().unwrap()).into();
        let words = |what: &str| (what.to_owned(), "go to 3.5.35".to_owned());
        let old = "runs etcd 3.5.30: it is old";
        let said = names.iter().zip([old, old, "runs etcd 3.5.2: it is older", old].map(words));
        let advice = Advice::about_masters(Code::EtcdVersionFaulty, said);
        let what: Vec<_> = advice.iter().map(|advice| advice.what.as_str()).collect();
        assert_eq!(what, ["each of m1, m2 and m4 runs etcd 3.5.30: it is old", "m3 runs etcd 3.5.2: it is older"]);
    }
}
