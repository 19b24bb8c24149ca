//! The final checks of randomly generated scenarios. They must pass whatever the user did earlier in the run.

use std::fmt;

use crate::inputs::YamlFlowMapping;

/// A check that must pass whatever actions and faults came before. Used at the end of randomly generated scenarios.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Oracle {
    /// The cluster recovers, with the steps that its status advises: all members agree and a new client can write.
    Recovers,
    /// The cluster is Ready with its current spec, after the steps that its status advises.
    Converges,
    /// A new EtcdBackup completes, if the spec names a store that exists.
    BackupSucceeds,
    /// The operator does not ignore this spec patch. It either changes a Kubernetes object of the cluster, or reports
    /// in a status condition that it rejects the spec.
    EditHasEffect(YamlFlowMapping),
    /// The cluster's Kubernetes objects match those of a new cluster that is created from the same spec.
    SameAsNew,
}

impl fmt::Display for Oracle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Recovers => f.write_str("the cluster recovers"),
            Self::Converges => f.write_str("the cluster converges"),
            Self::BackupSucceeds => f.write_str("a new backup succeeds"),
            Self::EditHasEffect(patch) => write!(f, "the patch {patch} has an effect"),
            Self::SameAsNew => f.write_str("the same objects as a new cluster"),
        }
    }
}
