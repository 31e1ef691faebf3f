//! The facts that etcd has only in its metrics.

/// A member's page `/metrics`.
#[derive(Debug, Clone)]
pub struct Metrics(pub String);

impl Metrics {
    fn value(&self, series: &str) -> Option<u64> {
        let value: f64 = self.0.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '))?.parse().ok()?;
        value.to_string().parse().ok()
    }

    /// Returns the quota that the member runs with, in bytes.
    pub fn quota(&self) -> Option<u64> {
        self.value("etcd_server_quota_backend_bytes")
    }
}
