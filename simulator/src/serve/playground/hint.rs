//! What the playground suggests instead of a feature that it lacks.

/// The hint appended to errors and warnings about unsupported features, such as `kubectl exec`.
pub(super) const ETCD_SHELL_COMMAND_HINT: &str =
    "To run etcdctl, use `kubectl etcd shell CLUSTER -- etcdctl ARGS`";
