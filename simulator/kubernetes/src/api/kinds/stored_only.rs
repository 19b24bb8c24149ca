//! The built-in kinds that the simulator only stores. They get their defaults, and are validated only for their types,
//! their required fields and their immutable fields.

use serde_json::{Value, json};

use super::{
    KindDefinition, array_objects_mut, check_required, check_unchanged, discovered, ensure_object,
    object_field_mut, set_if_empty, set_if_zero,
};
use crate::{
    api::{Resource, names},
    object::ensure_object_at,
};

pub(in crate::api) static API_SERVICES: Resource = Resource::from_built_in_kind(&KindDefinition {
    missing_behavior: Some("serve an aggregated API"),
    unconditional_update: false,
    check_name: names::why_invalid_path_segment,
    default: |it| {
        if let Some(service) = object_field_mut(ensure_object(&mut it["spec"]), "service") {
            set_if_empty(service, "port", 443);
        }
    },
    prepare_create: |it| {
        if it["spec"]["service"].is_null() {
            let message = "Local APIServices are always available";
            let available = json!({"type": "Available", "status": "True", "reason": "Local", "message": message, "lastTransitionTime": it["metadata"]["creationTimestamp"]});
            it["status"]["conditions"] = json!([available]);
        }
    },
    validate: |it| check_required(it, &["spec.version"]),
    ..discovered::APIREGISTRATION_V1_APISERVICES
});

pub(in crate::api) static COMPONENT_STATUSES: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        deprecation: Some("v1 ComponentStatus is deprecated in v1.19+"),
        ..discovered::CORE_V1_COMPONENTSTATUSES
    });

pub(in crate::api) static CSI_DRIVERS: Resource = Resource::from_built_in_kind(&KindDefinition {
    missing_behavior: Some("run a CSI driver"),
    unconditional_update: false,
    returns_deleted: true,
    default: |driver| {
        let spec = ensure_object(&mut driver["spec"]);
        set_if_empty(spec, "attachRequired", true);
        for field in ["podInfoOnMount", "storageCapacity", "requiresRepublish", "seLinuxMount"] {
            set_if_empty(spec, field, false);
        }
        set_if_empty(spec, "fsGroupPolicy", "ReadWriteOnceWithFSType");
        set_if_empty(spec, "volumeLifecycleModes", json!(["Persistent"]));
    },
    validate_update: |it, live| {
        check_unchanged(it, live, &["spec.attachRequired", "spec.volumeLifecycleModes"])
    },
    ..discovered::STORAGE_V1_CSIDRIVERS
});

pub(in crate::api) static CSI_NODES: Resource = Resource::from_built_in_kind(&KindDefinition {
    missing_behavior: Some("apply its volume limits"),
    unconditional_update: false,
    returns_deleted: true,
    ..discovered::STORAGE_V1_CSINODES
});

pub(in crate::api) static CSI_STORAGE_CAPACITIES: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        missing_behavior: Some("schedule pods by storage capacity"),
        unconditional_update: false,
        validate: |it| check_required(it, &["storageClassName"]),
        validate_update: |it, live| {
            check_unchanged(it, live, &["storageClassName", "nodeTopology"])
        },
        ..discovered::STORAGE_V1_CSISTORAGECAPACITIES
    });

pub(in crate::api) static DEVICE_CLASSES: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        missing_behavior: Some("allocate devices"),
        generation: true,
        returns_deleted: true,
        ..discovered::RESOURCE_V1_DEVICECLASSES
    });

pub(in crate::api) static FLOW_SCHEMAS: Resource = Resource::from_built_in_kind(&KindDefinition {
    missing_behavior: Some("apply API Priority and Fairness"),
    generation: true,
    default: |it| set_if_zero(ensure_object(&mut it["spec"]), "matchingPrecedence", 1000),
    validate: |it| check_required(it, &["spec.priorityLevelConfiguration.name"]),
    ..discovered::FLOWCONTROL_V1_FLOWSCHEMAS
});

pub(in crate::api) static IP_ADDRESSES: Resource = Resource::from_built_in_kind(&KindDefinition {
    missing_behavior: Some("reserve the address"),
    check_name: |name| name.parse::<std::net::IpAddr>().err().map(|it| it.to_string()),
    validate: |it| check_required(it, &["spec.parentRef"]),
    validate_update: |it, live| check_unchanged(it, live, &["spec.parentRef"]),
    ..discovered::NETWORKING_V1_IPADDRESSES
});

pub(in crate::api) static PRIORITY_LEVEL_CONFIGURATIONS: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        missing_behavior: Some("apply API Priority and Fairness"),
        generation: true,
        default: set_priority_level_defaults,
        validate: |it| check_required(it, &["spec.type"]),
        ..discovered::FLOWCONTROL_V1_PRIORITYLEVELCONFIGURATIONS
    });

pub(in crate::api) static RESOURCE_CLAIMS: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        missing_behavior: Some("allocate devices"),
        returns_deleted: true,
        default: |claim| set_device_request_defaults(&mut claim["spec"]),
        validate_update: |it, live| check_unchanged(it, live, &["spec"]),
        ..discovered::RESOURCE_V1_RESOURCECLAIMS
    });

pub(in crate::api) static RESOURCE_CLAIM_TEMPLATES: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        missing_behavior: Some("allocate devices"),
        returns_deleted: true,
        default: |template| set_device_request_defaults(&mut template["spec"]["spec"]),
        validate_update: |it, live| check_unchanged(it, live, &["spec"]),
        ..discovered::RESOURCE_V1_RESOURCECLAIMTEMPLATES
    });

pub(in crate::api) static RESOURCE_SLICES: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        missing_behavior: Some("allocate devices"),
        generation: true,
        returns_deleted: true,
        validate: |it| check_required(it, &["spec.driver", "spec.pool.name"]),
        validate_update: |it, live| {
            check_unchanged(it, live, &["spec.driver", "spec.pool.name", "spec.nodeName"])
        },
        selectable: &["spec.nodeName", "spec.driver"],
        ..discovered::RESOURCE_V1_RESOURCESLICES
    });

pub(in crate::api) static RUNTIME_CLASSES: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        missing_behavior: Some("apply its overhead and scheduling rules to pods"),
        unconditional_update: false,
        created_by_update: true,
        validate: |it| check_required(it, &["handler"]),
        validate_update: |it, live| check_unchanged(it, live, &["handler"]),
        ..discovered::NODE_V1_RUNTIMECLASSES
    });

pub(in crate::api) static SERVICE_CIDRS: Resource = Resource::from_built_in_kind(&KindDefinition {
    missing_behavior: Some("allocate cluster IPs from it"),
    validate: |it| check_required(it, &["spec.cidrs"]),
    ..discovered::NETWORKING_V1_SERVICECIDRS
});

pub(in crate::api) static VALIDATING_ADMISSION_POLICIES: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        missing_behavior: Some("enforce it"),
        generation: true,
        unconditional_update: false,
        default: |policy| {
            set_if_empty(ensure_object(&mut policy["spec"]), "failurePolicy", "Fail");
            set_match_defaults(policy, "matchConstraints");
        },
        validate: |it| check_required(it, &["spec.matchConstraints"]),
        ..discovered::ADMISSIONREGISTRATION_V1_VALIDATINGADMISSIONPOLICIES
    });

pub(in crate::api) static VALIDATING_ADMISSION_POLICY_BINDINGS: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        missing_behavior: Some("enforce its policy"),
        generation: true,
        unconditional_update: false,
        default: |binding| set_match_defaults(binding, "matchResources"),
        validate: |it| check_required(it, &["spec.policyName", "spec.validationActions"]),
        ..discovered::ADMISSIONREGISTRATION_V1_VALIDATINGADMISSIONPOLICYBINDINGS
    });

pub(in crate::api) static VOLUME_ATTACHMENTS: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        missing_behavior: Some("attach the volume"),
        unconditional_update: false,
        returns_deleted: true,
        validate: |it| check_required(it, &["spec.attacher", "spec.nodeName"]),
        validate_update: |it, live| check_unchanged(it, live, &["spec"]),
        ..discovered::STORAGE_V1_VOLUMEATTACHMENTS
    });

pub(in crate::api) static VOLUME_ATTRIBUTES_CLASSES: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        missing_behavior: Some("modify volumes"),
        returns_deleted: true,
        validate: |it| check_required(it, &["driverName", "parameters"]),
        validate_update: |it, live| check_unchanged(it, live, &["driverName", "parameters"]),
        ..discovered::STORAGE_V1_VOLUMEATTRIBUTESCLASSES
    });

fn set_priority_level_defaults(level: &mut Value) {
    let spec = ensure_object(&mut level["spec"]);
    for (section, shares) in [("exempt", 0), ("limited", 30)] {
        if let Some(section) = object_field_mut(spec, section) {
            set_if_empty(section, "nominalConcurrencyShares", shares);
            set_if_empty(section, "lendablePercent", 0);
        }
    }
    if let Some(Value::Object(queuing)) = level.pointer_mut("/spec/limited/limitResponse/queuing") {
        for (field, default) in [("queues", 64), ("handSize", 8), ("queueLengthLimit", 50)] {
            set_if_zero(queuing, field, default);
        }
    }
}

fn set_device_request_defaults(claim_spec: &mut Value) {
    let set_count = |request: &mut super::JsonFields| {
        set_if_empty(request, "allocationMode", "ExactCount");
        if request["allocationMode"] == "ExactCount" {
            set_if_empty(request, "count", 1);
        }
    };
    for request in array_objects_mut(ensure_object_at(claim_spec, &["devices"]), "requests") {
        object_field_mut(request, "exactly").into_iter().for_each(set_count);
        array_objects_mut(request, "firstAvailable").for_each(set_count);
    }
}

/// Sets the defaults of the field of an admission policy or binding that says which requests it matches.
fn set_match_defaults(object: &mut Value, field: &str) {
    if let Some(matcher) = object_field_mut(ensure_object(&mut object["spec"]), field) {
        super::webhook_configuration::set_match_defaults(
            matcher,
            &["resourceRules", "excludeResourceRules"],
        );
    }
}
