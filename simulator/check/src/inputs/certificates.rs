//! Does the work of cert-manager for an installation that relies on it: issues its Certificates, and injects the CA.

use std::io;

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use simulator_kubernetes::{object::Meta, tls::CertificateAuthority};

/// Adds the Secret of each Certificate. cert-manager's own objects stay only if their CRDs are installed too.
pub(super) fn stand_in_for_cert_manager(
    objects: &mut Vec<Value>,
    authority: &CertificateAuthority,
) -> io::Result<()> {
    let is_own = |it: &Value| it.text("/apiVersion").starts_with("cert-manager.io/");
    let certificates = objects.iter().filter(|it| is_own(it) && it["kind"] == "Certificate");
    let secrets =
        certificates.map(|it| issue_secret(it, authority)).collect::<io::Result<Vec<_>>>()?;
    objects.extend(secrets);
    if !objects.iter().any(|it| it["spec"]["group"] == "cert-manager.io") {
        objects.retain(|it| !is_own(it));
    }
    for index in 0..objects.len() {
        if let Some(bundle) = find_ca_to_inject(&objects[index], objects, authority) {
            inject_ca(&mut objects[index], &bundle);
        }
    }
    Ok(())
}

fn find_ca_to_inject(
    target: &Value,
    objects: &[Value],
    authority: &CertificateAuthority,
) -> Option<String> {
    if target.annotation("cert-manager.io/inject-ca-from").is_some() {
        return Some(STANDARD.encode(authority.pem()));
    }
    let (_, name) = target.annotation("cert-manager.io/inject-ca-from-secret")?.split_once('/')?;
    let secret = objects.iter().find(|it| it["kind"] == "Secret" && it.name() == name)?;
    secret["data"]["ca.crt"].as_str().map(str::to_owned)
}

fn issue_secret(certificate: &Value, authority: &CertificateAuthority) -> io::Result<Value> {
    let hosts = ["/spec/dnsNames", "/spec/ipAddresses"].map(|it| certificate.items(it));
    let hosts: Vec<String> =
        hosts.into_iter().flatten().filter_map(|it| it.as_str()).map(str::to_owned).collect();
    let pair = authority.issue_for_server(certificate.name(), &hosts)?;
    Ok(json!({
        "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls",
        "metadata": {"name": certificate.text("/spec/secretName"), "namespace": certificate.namespace()},
        "data": {
            "tls.crt": STANDARD.encode(pair.certificate), "tls.key": STANDARD.encode(pair.key),
            "ca.crt": STANDARD.encode(authority.pem()),
        },
    }))
}

fn inject_ca(object: &mut Value, bundle: &str) {
    let count = object.items("/webhooks").len();
    let webhooks = (0..count).map(|index| format!("/webhooks/{index}/clientConfig"));
    for path in webhooks.chain(["/spec/conversion/webhook/clientConfig".to_owned()]) {
        if let Some(Value::Object(config)) = object.pointer_mut(&path) {
            config.insert("caBundle".to_owned(), bundle.into());
        }
    }
}
