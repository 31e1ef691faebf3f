//! The workers' part of `status --all` and `report --all`.

use super::Workers;
use crate::exit::without_class;
use crate::remote::plan::workers::{Site, health};
use crate::remote::ssh::{Connection, at_most};
use crate::remote::status::Report;
use crate::remote::workers::LOGINS;
use quorate_base::warnln;

/// The state of one worker.
#[derive(Debug)]
pub struct Health {
    pub host: Connection,
    pub report: crate::remote::Result<Report>,
    /// The line that says what is wrong; none if it is healthy.
    pub fault: Option<String>,
}

impl Workers<'_> {
    /// Asks each worker for its status, and a master for their Nodes.
    pub fn health(&self) -> Vec<Health> {
        let (workers, manifest) = (self.listed(), self.manifest());
        let site = self.site().inspect_err(|error| warnln!("quorate: {}", without_class(error)));
        let site = site.unwrap_or_else(|_| Site::new(manifest, None));
        let reports = at_most(LOGINS, &workers, |worker| self.to(worker).status());
        let health = workers.iter().zip(reports).map(|(worker, report)| {
            let fault = match &report {
                Ok(report) => {
                    health::fault(&site, worker, &report.summary).map(|fault| format!("{}  {fault}", worker.name))
                }
                Err(error) => Some(error.to_string()),
            };
            Health { host: self.to(worker), report, fault }
        });
        health.collect()
    }
}
