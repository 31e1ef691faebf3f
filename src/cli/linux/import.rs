//! `quorate import` on a master.

use anyhow::Result;
use quorate_model::import::Draft;
use std::net::IpAddr;

#[tokio::main(flavor = "current_thread")]
pub async fn this_master(vip: Option<IpAddr>) -> Result<Draft> {
    let mut draft = quorate_master::migration::discover::read(vip).await.map_err(super::migrate::with_exit_code)?;
    let paths = quorate_base::paths::Paths::default();
    if paths.ratchet().exists() {
        draft.follows = quorate_master::intake::in_force(&paths)?.map(|found| found.manifest.get().clone());
        draft
            .notes
            .push("this follows the manifest in force here; keep your 'pki' folder and skip 'quorate pki init'".into());
    }
    Ok(draft)
}
