//! `quorate apply --dry-run`: has the masters judge the plan, without a signature or a write.

use super::delivery;
use super::prepare::Prepared;
use crate::apply::{Change, Mode};
use crate::ca::issuer;
use crate::exit;
use crate::files::input;
use crate::remote::plan::recovery::discard::{self, Intent};
use crate::remote::plan::workers::entries;
use crate::remote::plan::{Step, drift};
use crate::sign::key;
use crate::signed::signature_of;
use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_base::{out, sanitize, sayln, warnln};
use quorate_model::protocol::Delivery;
use quorate_model::trust::envelope::Envelope;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::Path;

/// Runs the checks, and returns whether there is drift. With `is_json`, it also prints a document for a refusal.
pub fn run(change: &Change, mode: Mode, key: Option<&Path>, is_json: bool) -> Result<bool> {
    if is_json {
        out::reserve_for_json();
    }
    let mut document = json!({});
    let drift = change.prepare(mode, true).and_then(|prepared| {
        prepared.show();
        if prepared.packages.as_ref().is_some_and(|it| !it.plan.installs.is_empty()) {
            warnln!("not checked: the signer lists, the ports and the manifest, because some hosts lack quorate");
            sayln!("nothing was changed");
            return Ok(true);
        }
        let has_drift = prepared.has_drift || !entries::lines(&prepared.workers).is_empty();
        document = describe(&prepared, has_drift);
        for (name, why) in drift::unconverged(prepared.manifest(), &prepared.cluster) {
            sayln!("{name}  has not converged: {why}");
        }
        document["unchecked"] = json!(check(change, &prepared, key)?);
        sayln!("{}nothing was changed", if has_drift { "" } else { "the cluster matches the file; " });
        Ok(has_drift)
    });
    document["verdict"] = json!(drift.as_ref().map_or_else(exit::of, |_| Exit::Fine).to_string());
    document["why"] = json!(drift.as_ref().err().map(|error| format!("{error:#}")));
    if is_json {
        out::json(&document);
    }
    drift
}

fn describe(prepared: &Prepared<'_>, has_drift: bool) -> Value {
    let undone = prepared.plan.undone.iter().map(|it| json!({ "what": it.what(), "remedy": it.remedy() }));
    json!({
        "drift": has_drift,
        "from": prepared.cluster.oldest().map(|before| before.generation),
        "to": prepared.manifest().generation,
        "effects": prepared.effects(),
        "needsYes": prepared.needs_consent(false),
        "discards": discard::loss(prepared.manifest(), &prepared.cluster),
        "steps": prepared.plan.steps,
        "workers": entries::lines(&prepared.workers),
        "undone": undone.collect::<Vec<_>>(),
    })
}

/// Makes the checks of the real run, and returns those that it cannot make.
fn check(change: &Change, prepared: &Prepared<'_>, key: Option<&Path>) -> Result<Vec<String>> {
    let Prepared { directory, cluster, plan, .. } = prepared;
    let mut unchecked = Vec::new();
    if prepared.needs_ca() && (directory.fingerprint(None)?.is_none() || directory.is_locked()?) {
        unchecked.push("the CA's key, which this change needs".into());
    } else if prepared.needs_ca() {
        issuer::unlock(directory.clone(), prepared.manifest())?;
    }
    match &prepared.signed {
        _ if plan.steps.contains(&Step::Trust) => {
            unchecked.push("the trust file and the signing key: masters judge them on delivery".into());
            rehearse(prepared, &[])?;
        }
        Some(signed) => drop(delivery::check(cluster, signed)?),
        None => {
            let signers = key.map(|key| signers(prepared, key)).transpose()?.unwrap_or_default();
            let named = key.map(|key| format!(", because '{}' is no OpenSSH key", sanitize::path(key)));
            unchecked.extend(signers.is_empty().then(|| format!("the signing key{}", named.unwrap_or_default())));
            rehearse(prepared, &signers)?;
        }
    }
    let silent = cluster.hosts.iter().filter_map(|host| host.answer.as_ref().err());
    unchecked.extend(silent.cloned());
    unchecked.iter().for_each(|what| warnln!("not checked: {what}"));
    let loss = discard::loss(prepared.manifest(), cluster);
    if let Some(loss) = loss.as_ref().filter(|_| change.accepts.intent != Intent::Discard) {
        sayln!("the real run asks you to accept the loss of {loss}; a script needs --discard-newer-data");
    }
    if prepared.needs_consent(loss.is_some()) && !change.accepts.risks {
        sayln!("the real run asks you to accept the risks; a script needs --yes");
    }
    if unchecked.is_empty() && change.skip.is_empty() {
        sayln!("every master would accept generation {}; nothing was delivered", prepared.manifest().generation);
    }
    Ok(unchecked)
}

/// Returns the fingerprints of `key` and of those who have signed the file; none if `key` cannot be read.
fn signers(prepared: &Prepared<'_>, key: &Path) -> Result<Vec<String>> {
    let own = input::read(key).ok().and_then(|bytes| key::fingerprint(&quorate_base::text::lossy(&bytes)));
    let Some(own) = own else { return Ok(Vec::new()) };
    let others = Envelope::read_all(&signature_of(&prepared.draft.path)?).unwrap_or_default();
    let others = others.iter().filter(|it| it.covers(prepared.draft.text.as_bytes())).map(Envelope::fingerprint);
    Ok(others.chain([own]).collect::<BTreeSet<_>>().into_iter().collect())
}

fn rehearse(prepared: &Prepared<'_>, signers: &[String]) -> Result<()> {
    for host in prepared.cluster.hosts.iter().filter(|host| host.answer.is_ok()) {
        let delivery = Delivery {
            master: Some(host.master.name.clone()),
            manifest: prepared.draft.text.clone(),
            signature: String::new(),
            bundle: None,
            signers: Some(signers.to_vec()),
        };
        host.connection.rehearse(&delivery)?;
    }
    Ok(())
}
