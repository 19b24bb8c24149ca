//! What a user may say of TLS.
//!
//! Owns: the fields of `spec.tls` and `status.tls`.
//! Always holds: each of them may be changed at any time.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{SecretReference, schema};

/// TLS between clients and members, and among members.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TlsOptions {
    /// Whether clients connect over TLS. Members are restarted one at a time when it is changed.
    #[serde(default)]
    pub mode: TlsMode,

    /// Whether clients have to show a certificate. The Secret `status.tls.clientSecretName` has one for them.
    #[serde(default = "yes")]
    pub client_certificates: bool,

    /// More DNS names and IP addresses under which clients reach the cluster, for example those of a load
    /// balancer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(min = 1, max = 253)))]
    pub dns_names: Vec<String>,

    /// Secret with a server certificate to use: `tls.crt`, `tls.key` and, unless clients trust its authority
    /// anyway, `ca.crt`, as cert-manager writes them. By default, the operator has an authority of its own for
    /// each cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<SecretReference>,

    /// Issuer of cert-manager to have the server certificate signed by.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerReference>,

    /// Whether clients may show certificates that the same issuer has signed, or the authority of `secretRef`. Whoever
    /// gets one of those may then do everything, or what the user of its common name may. By default they may not, but
    /// in clusters that have let them in already.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trust_issuer_for_clients: Option<bool>,
}

impl Default for TlsOptions {
    fn default() -> Self {
        Self {
            mode: TlsMode::default(),
            client_certificates: yes(),
            dns_names: Vec::new(),
            secret_ref: None,
            issuer_ref: None,
            trust_issuer_for_clients: None,
        }
    }
}

/// Somebody who signs certificates for cert-manager.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
pub struct IssuerReference {
    /// Its name.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,

    /// `Issuer`, in the namespace of the cluster, `ClusterIssuer`, or the kind of an external issuer.
    #[serde(default = "issuer")]
    #[schemars(length(min = 1, max = 63))]
    pub kind: String,

    /// Its API group; that of an external issuer is another one.
    #[serde(default = "cert_manager")]
    #[schemars(length(min = 1, max = 253))]
    pub group: String,
}

fn issuer() -> String {
    "Issuer".to_owned()
}

fn cert_manager() -> String {
    "cert-manager.io".to_owned()
}

/// Whether clients connect over TLS.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum TlsMode {
    /// Only over TLS.
    #[default]
    Required,
    /// Over TLS or without it, while clients are being moved from one to the other. Who comes without it needs
    /// no certificate.
    Preferred,
    /// Not over TLS.
    Disabled,
}

/// Observed state of TLS.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct TlsStatus {
    /// Secret with which clients connect: `ca.crt`, `tls.crt` and `tls.key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret_name: Option<String>,
    /// When the server certificate expires, or a client or peer certificate whose renewal is overdue. The operator renews its
    /// own certificates four months before they expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub not_after: Option<Time>,
    /// How members reach each other.
    #[serde(default)]
    pub peers: PeerConnections,
}

/// How members reach each other.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub enum PeerConnections {
    /// Without TLS.
    #[default]
    Plain,
    /// Some over TLS and some without it, while that is being changed.
    Mixed,
    /// Over TLS.
    Secure,
}

fn yes() -> bool {
    true
}
