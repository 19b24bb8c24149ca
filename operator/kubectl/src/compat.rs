//! Deprecated names from earlier releases, kept so that existing code compiles.
//!
//! Each module below is re-exported by the module that it is named after. New code must not use these names.

use crate::{
    PluginError, Session,
    port_forward::{ForwardedStream, PortForwarder},
};
use operator::EtcdCluster;

pub mod root {
    #[deprecated]
    pub use crate::{PluginError as Failed, lifecycle as hands_off};
    #[deprecated]
    pub mod forward {
        pub use crate::port_forward::{ForwardedStream as Forwarded, PortForwarder as Forward};
    }
}

pub mod approve {
    #[deprecated]
    pub use crate::approve::{ApprovalRequest as Offer, pending_approvals as offers};
}

pub mod connect {
    #[deprecated]
    pub use crate::connect::ConnectOptions as Place;
}

pub mod list {
    #[deprecated]
    pub use crate::list::list_as_table as list;
}

pub mod manual {
    #[deprecated]
    pub use crate::manual::{
        find_section as section, has_section as tells_of, with_absolute_links as addressed,
    };
}

pub mod members {
    #[deprecated]
    pub use crate::members::list_members as members;
}

pub mod report {
    #[deprecated]
    pub use crate::report::build_diagnostic_report as report;
}

pub mod shell {
    #[deprecated]
    pub use crate::shell::{ShellOptions as Way, run_shell as shell};
}

pub mod status {
    #[deprecated]
    pub use crate::status::{
        cluster_status as one, cluster_status_as_json as one_as_json,
        problem_conditions as attention,
    };
}

impl PortForwarder {
    #[deprecated = "renamed to `connect_to_pod`"]
    pub async fn to_pod(&self, pod: &str, port: u16) -> std::io::Result<ForwardedStream> {
        self.connect_to_pod(pod, port).await
    }
}

impl Session {
    #[deprecated = "renamed to `get_cluster`"]
    pub async fn cluster(&self, name: &str) -> Result<EtcdCluster, PluginError> {
        self.get_cluster(name).await
    }
}
