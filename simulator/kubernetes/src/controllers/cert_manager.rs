//! A simulated cert-manager that issues certificates from CA `Issuer`s.
//!
//! A certificate is issued if its Secret is missing, its spec has changed, or the user requests it as `cmctl renew`
//! does. A new CA alone triggers no reissue, as in real cert-manager. ACME, approvals and expiry are not modelled.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    client::{ApiResult, ControllerClient},
    object::{Meta, ObjectKey, timestamp_to_json},
    queue::{Controller, Requeue},
};
use crate::api::{
    ApiServer, ObjectChange, Resource, decode_base64,
    resource::{CUSTOM_RESOURCE_DEFINITIONS, SECRETS},
};
pub use crate::key_pair::PemKeyPair;

const CERT_MANAGER_API_VERSION: &str = "cert-manager.io/v1";

/// Returns minimal CRDs for cert-manager's `Certificate` and `Issuer`.
#[must_use]
pub fn cert_manager_crds() -> [Value; 2] {
    [("Certificate", "certificates"), ("Issuer", "issuers")].map(|(kind, plural)| {
        let anything = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
        json!({
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": CUSTOM_RESOURCE_DEFINITIONS.kind,
            "metadata": {"name": format!("{plural}.cert-manager.io")},
            "spec": {
                "group": "cert-manager.io",
                "scope": "Namespaced",
                "names": {"kind": kind, "plural": plural, "singular": kind.to_lowercase(), "listKind": format!("{kind}List")},
                "versions": [{
                    "name": "v1", "served": true, "storage": true, "subresources": {"status": {}},
                    "schema": {"openAPIV3Schema": {
                        "type": "object", "properties": {"spec": anything, "status": anything},
                    }},
                }],
            },
        })
    })
}

/// A function that issues a server certificate for the given DNS names and IP addresses, signed by the given CA.
pub type SignCertificateFn = fn(PemKeyPair, &[String], Timestamp) -> Result<PemKeyPair, String>;

/// The controller that issues a TLS Secret for each `Certificate`.
#[derive(Debug)]
pub(crate) struct CertManager(pub SignCertificateFn);

impl Controller for CertManager {
    fn name(&self) -> &'static str {
        "cert-manager"
    }

    fn affected(&mut self, change: &ObjectChange, api: &ApiServer) -> Vec<ObjectKey> {
        if change.deleted {
            return Vec::new();
        }
        match change.resource_id() {
            "certificates.cert-manager.io" => vec![ObjectKey::from_object(&change.object)],
            "issuers.cert-manager.io" => {
                let certificates = api.resource_of_kind(CERT_MANAGER_API_VERSION, "Certificate");
                let namespace = Some(change.object.namespace());
                let all = certificates.map(|kind| api.list(&kind, namespace));
                all.unwrap_or_default().iter().map(|it| ObjectKey::from_object(it)).collect()
            }
            _ => Vec::new(),
        }
    }

    fn reconcile(&mut self, cluster: &mut ControllerClient, key: &ObjectKey) -> ApiResult<Requeue> {
        let kind = cluster.api().resource_of_kind(CERT_MANAGER_API_VERSION, "Certificate");
        let Some(kind) = kind else { return Ok(Requeue::No) };
        let Some(certificate) = cluster.get_by_key(&kind, key) else { return Ok(Requeue::No) };
        let secret = cluster.get(&SECRETS, &key.namespace, certificate.text("/spec/secretName"));
        let observed = &certificate["status"]["observedGeneration"];
        let is_current = *observed == certificate["metadata"]["generation"];
        if is_current && !certificate.condition_is_true("Issuing") && secret.is_some() {
            return Ok(Requeue::No);
        }
        let signed = issue_certificate(cluster, &certificate, self.0);
        if let Ok(pairs) = &signed {
            write_secret(cluster, &certificate, secret.as_deref(), pairs)?;
        }
        update_ready_condition(cluster, &kind, &certificate, signed.map(drop))?;
        Ok(Requeue::No)
    }
}

/// Issues the certificate that a `Certificate` object requests. Returns the new certificate with its key, and the CA
/// certificate as PEM. Error messages match those of real cert-manager.
fn issue_certificate(
    cluster: &ControllerClient,
    certificate: &Value,
    sign: SignCertificateFn,
) -> Result<(PemKeyPair, String), String> {
    let (namespace, name) = (certificate.namespace(), certificate.text("/spec/issuerRef/name"));
    let issuers = cluster.api().resource_of_kind(CERT_MANAGER_API_VERSION, "Issuer");
    let issuer = issuers.and_then(|kind| cluster.get(&kind, namespace, name));
    let issuer = issuer.ok_or_else(|| {
        format!("Referenced \"Issuer\" not found: issuer.cert-manager.io \"{name}\" not found")
    })?;
    let secret = cluster.get(&SECRETS, namespace, issuer.text("/spec/ca/secretName"));
    let text = |key: &str| {
        let data = &secret.as_ref()?["data"][key];
        String::from_utf8(decode_base64(data)?).ok()
    };
    let pair = text("tls.crt").zip(text("tls.key"));
    let (ca, key) = pair.ok_or("Referenced issuer does not have a Ready status condition")?;
    let authority = PemKeyPair { certificate: ca.clone(), key };
    let names = ["/spec/dnsNames", "/spec/ipAddresses"];
    let names = names.iter().flat_map(|it| certificate.items(it));
    let names: Vec<String> = names.filter_map(|it| it.as_str().map(str::to_owned)).collect();
    Ok((sign(authority, &names, cluster.now())?, ca))
}

fn write_secret(
    cluster: &mut ControllerClient,
    certificate: &Value,
    secret: Option<&Value>,
    (key_pair, ca_certificate): &(PemKeyPair, String),
) -> ApiResult {
    let data =
        json!({"tls.crt": key_pair.certificate, "tls.key": key_pair.key, "ca.crt": ca_certificate});
    if let Some(secret) = secret {
        let mut secret = secret.clone();
        secret["stringData"] = data;
        return cluster.update(&SECRETS, secret).map(drop);
    }
    let secret = json!({
        "metadata": {
            "name": certificate.text("/spec/secretName"),
            "namespace": certificate.namespace(),
            "annotations": {"cert-manager.io/certificate-name": certificate.text("/metadata/name")},
        },
        "type": "kubernetes.io/tls",
        "stringData": data,
    });
    cluster.create(&SECRETS, secret).map(drop)
}

fn update_ready_condition(
    cluster: &mut ControllerClient,
    resource: &Resource,
    certificate: &Value,
    signing_result: Result<(), String>,
) -> ApiResult {
    let (status, reason, message) = match &signing_result {
        Ok(()) => ("True", "Ready", "Certificate is up to date and has not expired"),
        Err(why) => ("False", "DoesNotExist", why.as_str()),
    };
    let ready = json!({
        "type": "Ready", "status": status, "reason": reason, "message": message,
        "lastTransitionTime": timestamp_to_json(cluster.now()),
    });
    let mut changed = certificate.clone();
    changed["status"] = json!({"conditions": [ready]});
    if signing_result.is_ok() {
        changed["status"]["observedGeneration"] = certificate["metadata"]["generation"].clone();
    }
    let previous_message = &certificate["status"]["conditions"][0]["message"];
    if changed["status"]["conditions"][0]["message"] == *previous_message && signing_result.is_err()
    {
        return Ok(());
    }
    cluster.update_status(resource, changed).map(drop)
}
