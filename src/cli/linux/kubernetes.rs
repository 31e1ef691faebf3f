//! The verbs of `quorate kubernetes` that run on a master.

use super::Root;
use anyhow::Result;
use quorate_master::kubernetes_service::{step, tend};

#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// Carry out one request of the workstation from standard input
    #[command(hide = true)]
    Step(Root),
    /// Renew this master's certificates if they are due (quorate-kubernetes.service)
    #[command(hide = true)]
    Tend(Root),
    /// On a worker, carry out one request of the workstation from standard input
    #[command(hide = true)]
    Worker(Root),
}

impl Verb {
    pub fn run(&self) -> Result<()> {
        match self {
            Self::Step(root) => step(&root.paths()),
            Self::Worker(root) => quorate_master::worker_service::serve(&root.paths()),
            Self::Tend(root) => tend(&root.paths()),
        }
    }
}
