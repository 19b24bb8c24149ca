//! Process setup: the Kubernetes client, CRD installation, the metrics and health server, and the clock.

pub mod broken_pipe;
pub mod client;
pub mod crds;
pub mod heap;
pub mod http;
pub mod own_pod;
pub mod server_clock;
