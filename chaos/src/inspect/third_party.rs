//! Reads the custom resource of a third-party etcd operator. An [`Adapter`] says where that resource keeps each value,
//! such as the desired size. Leaving an optional value out of the adapter never makes a check fail.

use kube::api::DynamicObject;

use crate::{
    adapter::{Adapter, Expression},
    observation::{Condition, ObservedCluster},
};

/// Converts `object`, a third-party operator's custom resource, to an [`ObservedCluster`].
///
/// The caller first parses `object` as an EtcdCluster and passes the result as `base`. This function then overwrites
/// the operator-specific values, such as the size and version, by evaluating the expressions in `adapter`.
pub(super) fn parse_third_party_cluster(
    adapter: &Adapter,
    object: &DynamicObject,
    mut base: ObservedCluster,
) -> ObservedCluster {
    let (read, object) = (&adapter.read, serde_json::to_value(object).unwrap_or_default());
    let count =
        |it: &Expression| it.eval_int(&object).and_then(|it| u32::try_from(it).ok()).unwrap_or(0);
    let text = |it: &Option<Expression>| it.as_ref()?.eval_string(&object);
    let kind = "Available".to_owned();
    let reported = base.conditions.extract_if(.., |it| it.kind == kind).last().unwrap_or_default();
    if let Some(holds) = read.available.as_ref().and_then(|it| it.eval_bool(&object)) {
        base.conditions.insert(0, Condition { kind, holds: Some(holds), ..reported });
    }
    let version = read.version.eval_string(&object).unwrap_or_default();
    let generation = read.generation.as_ref();
    ObservedCluster {
        wanted: count(&read.wanted),
        ready: count(&read.ready),
        version: version.trim_start_matches('v').to_owned(),
        memory_limit: text(&read.memory),
        volume_size: text(&read.volume),
        storage_class: None,
        observed_generation: generation.map_or(Some(base.generation), |it| it.eval_int(&object)),
        drilled: None,
        awaits_approval: false,
        replaces_member_after: None,
        ..base
    }
}
