//! The types of `spec.tls` and `status.tls`. Every field of `spec.tls` can be changed at any time.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{SecretReference, schema};

/// TLS between clients and members, and among members.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TlsOptions {
    /// Whether clients connect over TLS. Changing this field restarts the members one at a time.
    #[serde(default)]
    pub mode: TlsMode,

    /// Whether clients must present a certificate. The Secret named in `status.tls.clientSecretName` contains one.
    #[serde(default = "default_true")]
    pub client_certificates: bool,

    /// Additional DNS names and IP addresses at which clients reach the cluster, for example those of a load balancer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(min = 1, max = 253)))]
    pub dns_names: Vec<String>,

    /// Secret with the server certificate, in cert-manager's layout: `tls.crt`, `tls.key` and, unless clients already
    /// trust the CA, `ca.crt`. By default, the operator creates a CA for each cluster. To return to that, set this
    /// field to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<SecretReference>,

    /// cert-manager issuer that signs the server certificate. To stop using it, set this field to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerReference>,

    /// Whether members accept client certificates signed by the `issuerRef` issuer or by the CA in `secretRef`. Any
    /// such certificate then grants full access or, with etcd authentication, the access of the user in its common
    /// name. Defaults to false, except in existing clusters that already accept these certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trust_issuer_for_clients: Option<bool>,

    /// Whether members accept client certificates signed by the CA of the etcd cluster that they joined (see
    /// `spec.bootstrap.join.secretRef`). If never set, members accept these certificates, and the `CertificatesValid`
    /// condition warns about it.
    #[serde(rename = "trustJoinedCAForClients", default, skip_serializing_if = "Option::is_none")]
    pub trust_joined_ca_for_clients: Option<bool>,

    /// Labels and annotations for the client Secret alone, for example to let a replicator copy it to another namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret_metadata: Option<super::PodMetadata>,
}

impl Default for TlsOptions {
    fn default() -> Self {
        Self {
            mode: TlsMode::default(),
            client_certificates: default_true(),
            dns_names: Vec::new(),
            secret_ref: None,
            issuer_ref: None,
            trust_issuer_for_clients: None,
            trust_joined_ca_for_clients: None,
            client_secret_metadata: None,
        }
    }
}

/// Reference to a cert-manager issuer.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
pub struct IssuerReference {
    /// Name of the issuer.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,

    /// Kind of the issuer: `Issuer` (in the cluster's namespace), `ClusterIssuer`, or the kind of an external issuer.
    #[serde(default = "default_issuer_kind")]
    #[schemars(length(min = 1, max = 63))]
    pub kind: String,

    /// API group of the issuer. Defaults to `cert-manager.io`; set it for an external issuer.
    #[serde(default = "default_issuer_group")]
    #[schemars(length(min = 1, max = 253))]
    pub group: String,
}

fn default_issuer_kind() -> String {
    "Issuer".to_owned()
}

fn default_issuer_group() -> String {
    "cert-manager.io".to_owned()
}

/// Whether clients connect over TLS.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum TlsMode {
    /// Clients must use TLS.
    #[default]
    Required,
    /// Clients may use TLS or plaintext, for example during a migration. Plaintext clients need no certificate.
    Preferred,
    /// Clients connect in plaintext.
    Disabled,
}

/// Observed state of TLS.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct TlsStatus {
    /// Name of the Secret that clients connect with. It contains `ca.crt`, `tls.crt` and `tls.key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret_name: Option<String>,
    /// Expiry time of the server certificate. If one of the operator's client or peer certificates is overdue for
    /// renewal and expires sooner, this field shows that earlier time instead. Renewal is due four months before
    /// expiry. If the server certificate outlives every CA in ca.crt, the last CA's expiry time counts too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub not_after: Option<Time>,
    /// Whether peer connections between members use TLS.
    #[serde(default)]
    pub peers: PeerConnections,
}

/// Whether peer connections between members use TLS.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub enum PeerConnections {
    /// All peer connections are plaintext.
    #[default]
    Plain,
    /// Some peer connections use TLS and some do not, during a migration.
    Mixed,
    /// All peer connections use TLS.
    Secure,
}

fn default_true() -> bool {
    true
}
