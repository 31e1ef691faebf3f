//! `quorate kubernetes renew`.

use super::options::CommonArgs;
use anyhow::Result;
use quorate_base::ident::NodeName;

/// Arguments of `quorate kubernetes renew`.
#[derive(Debug, clap::Args)]
pub(super) struct RenewArgs {
    /// Leave out this master; may be repeated
    #[arg(long, value_name = "NAME")]
    skip: Vec<NodeName>,
    #[command(flatten)]
    common: CommonArgs,
}

pub(super) fn run(args: &RenewArgs) -> Result<()> {
    quorate_workstation::kubernetes::renew::renew(&args.common.masters()?, &args.skip)
}
