//! The verbs of `quorate kubernetes` that run on a master.

use anyhow::Result;
use quorate_base::paths::Paths;
use quorate_master::kubernetes_service::{step, tend};
use std::path::PathBuf;

#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// Carry out one request of the workstation from standard input
    #[command(hide = true)]
    Step(HostArgs),
    /// Renew this master's certificates if they are due (quorate-kubernetes.service)
    #[command(hide = true)]
    Tend(HostArgs),
    /// On a worker, carry out one request of the workstation from standard input
    #[command(hide = true)]
    Worker(HostArgs),
}

/// Arguments of `quorate kubernetes step` and `tend`.
#[derive(Debug, clap::Args)]
pub struct HostArgs {
    /// Use the files below this directory in place of '/'
    #[arg(long, value_name = "DIR", default_value = "/", hide = true)]
    root: PathBuf,
}

impl Verb {
    pub fn run(&self) -> Result<()> {
        match self {
            Self::Step(args) => step(&Paths::below(&args.root)),
            Self::Worker(args) => quorate_master::worker_service::serve(&Paths::below(&args.root)),
            Self::Tend(args) => tend(&Paths::below(&args.root)),
        }
    }
}
