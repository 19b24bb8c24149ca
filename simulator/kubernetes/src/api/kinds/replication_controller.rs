//! The two kinds of the core group that hold a pod template: ReplicationController and PodTemplate.

use serde_json::Value;

use super::{
    KindDefinition, check_not_negative, check_required, discovered, ensure_object, pod,
    set_if_empty, warnings, workload,
};
use crate::{
    api::{Resource, StatusCause},
    selector::has_all_labels,
};

pub(in crate::api) static REPLICATION_CONTROLLERS: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        missing_behavior: Some("create pods for it"),
        generation: true,
        orphans_by_default: true,
        etcd_prefix: "controllers",
        default: set_defaults,
        validate,
        validate_status: workload::validate_replica_counts,
        warn: warnings::template_warnings,
        selectable: &["status.replicas"],
        ..discovered::CORE_V1_REPLICATIONCONTROLLERS
    });

pub(in crate::api) static POD_TEMPLATES: Resource = Resource::from_built_in_kind(&KindDefinition {
    generation: true,
    returns_deleted: true,
    default: |object| pod::defaults::set_template_defaults(&mut object["template"]),
    validate: |object| workload::validate_template(&object["template"], "template"),
    ..discovered::CORE_V1_PODTEMPLATES
});

fn set_defaults(controller: &mut Value) {
    let labels = controller["spec"]["template"]["metadata"]["labels"].clone();
    if labels.is_object() {
        set_if_empty(ensure_object(&mut controller["metadata"]), "labels", labels.clone());
        set_if_empty(ensure_object(&mut controller["spec"]), "selector", labels);
    }
    let spec = ensure_object(&mut controller["spec"]);
    set_if_empty(spec, "replicas", 1);
    if let Some(template) = spec.get_mut("template") {
        pod::defaults::set_template_defaults(template);
    }
}

fn validate(controller: &Value) -> Vec<StatusCause> {
    let spec = &controller["spec"];
    let mut causes = check_required(controller, &["spec.selector", "spec.template"]);
    check_not_negative(&spec["replicas"], "spec.replicas", &mut causes);
    if spec["template"].is_object() {
        let labels = &spec["template"]["metadata"]["labels"];
        if !has_all_labels(&spec["selector"], labels) {
            let why = "`selector` does not match template `labels`";
            causes.push(StatusCause::invalid("spec.template.metadata.labels", labels, why));
        }
        workload::check_pod_template(spec, &mut causes);
    }
    causes
}
