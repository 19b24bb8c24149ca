//! `Ready=True` means that members, volumes, version and certificates match the spec. `Available=True` means that the
//! client Service has an endpoint.

use std::time::Duration;

use base64::{Engine, prelude::BASE64_STANDARD};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::k8s::quantity::parse_as_whole_units;
use serde_json::Value;
use simulator::kubernetes::{object::Meta, selector::has_all_labels};

use super::{Facts, Stopwatch};

/// How long the operator may take to notice a change and to report it.
const REPORT_TIMEOUT: Duration = Duration::from_secs(20);

const TLS_MODE_ANNOTATION: &str = "etcd.etcd.io/tls";

pub(super) fn check_ready(facts: Facts, lie: &mut Stopwatch) -> Option<String> {
    let is_claimed = facts.claims("Ready") && facts.is_status_current();
    let find = || {
        find_other_members(facts)
            .or_else(|| find_other_volume_or_version(facts))
            .or_else(|| facts.member_pods().find_map(|pod| find_other_tls_setup(facts, pod)))
    };
    let difference = is_claimed.then(find).flatten();
    let is_overdue = lie.has_held_for(difference.is_some(), REPORT_TIMEOUT, facts.observed.at);
    difference.filter(|_| is_overdue).map(|it| format!("the status says Ready=True, but {it}"))
}

fn find_other_members(Facts { observed, resource, .. }: Facts) -> Option<String> {
    let mut lists = observed.member_statuses().filter_map(|it| it.list.as_ref());
    let list = lists.find(|it| it.linearizable && observed.external_pods.is_empty())?;
    let (voters, wanted) = (list.voter_ids().len(), resource.wanted as usize);
    let learners = list.members.len() - voters;
    (voters != wanted || learners > 0)
        .then(|| format!("etcd has {voters} voters and {learners} learners for size {wanted}"))
}

fn find_other_volume_or_version(Facts { observed, resource, .. }: Facts) -> Option<String> {
    let bytes = |size: &Option<String>| parse_as_whole_units(&Quantity(size.clone()?));
    observed.pods.iter().find_map(|pod| {
        let classes = pod.storage_class.as_ref().zip(resource.storage_class.as_ref());
        let version = pod.member.as_ref().map(|it| &it.version);
        let what = if classes.is_some_and(|(has, wanted)| has != wanted) {
            "a volume of another StorageClass"
        } else if bytes(&pod.volume_size).is_some_and(|it| Some(it) < bytes(&resource.volume_size))
            && !pod.has_volume_of_size(resource.volume_size.as_deref())
        {
            "a smaller volume"
        } else if version.is_some_and(|it| *it != resource.version) && !resource.version.is_empty()
        {
            "another etcd version"
        } else {
            return None;
        };
        Some(format!("a member has {what} than the spec asks for ({})", pod.name))
    })
}

fn find_other_tls_setup(Facts { objects, .. }: Facts, pod: &Value) -> Option<String> {
    let tls = &objects.cluster["spec"]["tls"];
    let wanted =
        tls["mode"].as_str().unwrap_or(if tls.is_null() { "Disabled" } else { "Required" });
    let mode = pod.annotation(TLS_MODE_ANNOTATION).unwrap_or("Disabled");
    if !mode.eq_ignore_ascii_case(wanted) {
        return Some(format!("a member has TLS mode {mode} instead of {wanted} ({})", pod.name()));
    }
    // The operator does not issue a certificate that the user provides.
    let names = tls.items("/dnsNames").iter().filter_map(Value::as_str);
    let mut names = names.filter(|it| {
        wanted != "Disabled"
            && tls["secretRef"].is_null()
            && it.parse::<std::net::IpAddr>().is_err()
    });
    let volumes = pod.items("/spec/volumes");
    let is_mounted = |name: &str| volumes.iter().any(|it| it["secret"]["secretName"] == name);
    let secret = objects.secrets.iter().find(|it| is_mounted(it.name()))?;
    let entries = || secret["data"].as_object().into_iter().flatten();
    let missing = names.find(|name| !entries().any(|(_, it)| is_name_in_certificate(name, it)))?;
    Some(format!("no certificate of the members has the name {missing}"))
}

/// Whether a Secret's entry is a PEM file whose first certificate contains `name`. DER stores DNS names as plain text.
fn is_name_in_certificate(name: &str, entry: &Value) -> bool {
    let pem = BASE64_STANDARD.decode(entry.as_str().unwrap_or_default()).unwrap_or_default();
    let pem = String::from_utf8_lossy(&pem);
    let body: String = pem.lines().skip(1).take_while(|it| !it.starts_with('-')).collect();
    let der = BASE64_STANDARD.decode(body).unwrap_or_default();
    String::from_utf8_lossy(&der).contains(name)
}

pub(super) fn check_available(facts: Facts, lie: &mut Stopwatch) -> Option<String> {
    let name = format!("{}-client", facts.objects.cluster.name());
    let service = facts.objects.services.iter().find(|it| it.name() == name);
    let has_endpoint = service.is_some_and(|service| {
        facts.member_pods().any(|pod| {
            pod.condition_is_true("Ready")
                && !pod.is_terminating()
                && has_all_labels(&service["spec"]["selector"], &pod["metadata"]["labels"])
        })
    });
    let is_lie = facts.claims("Available") && !has_endpoint;
    let problem = if service.is_some() { "selects no ready pod" } else { "does not exist" };
    lie.has_held_for(is_lie, REPORT_TIMEOUT, facts.observed.at)
        .then(|| format!("the status says Available=True, but the client Service {problem}"))
}
