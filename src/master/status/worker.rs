//! A worker's part of the status document.

use quorate_base::ident::NodeName;
use serde::{Deserialize, Serialize};

/// The state of a worker's kubelet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerStatus {
    /// The worker that this host is.
    pub name: NodeName,
    /// The version of the image that it runs.
    pub image: Option<quorate_base::version::ImageVersion>,
    /// The Node for which kubelet has a valid certificate.
    pub node: Option<String>,
    /// Those of `kubelet` and `container-runtime` that are down.
    pub down: Vec<String>,
    /// The error of a file that could not be read. The two fields above are then unknown.
    pub unreadable: Option<String>,
}
