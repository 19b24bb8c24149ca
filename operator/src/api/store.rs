//! Where backups are stored.
//!
//! Owns: what users say of buckets and volumes, and the keys that are read of a Secret.
//! Always holds: exactly one kind of store is named, and no credential stands in an object of ours.
//! Deliberately does not know: how a store is spoken to.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Where backups are stored. Exactly one of s3, gcs, azure and volume.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new(
    "[has(self.s3), has(self.gcs), has(self.azure), has(self.volume)].exists_one(it, it)"
).message("a store must have exactly one of s3, gcs, azure and volume"))]
pub struct Store {
    /// A bucket of Amazon S3, or of any store that speaks its protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Store>,
    /// A bucket of Google Cloud Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gcs: Option<GcsStore>,
    /// A container of Azure Blob Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub azure: Option<AzureStore>,
    /// A PersistentVolumeClaim in the namespace of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeStore>,
}

/// A bucket of Amazon S3, or of any store that speaks its protocol.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct S3Store {
    /// Name of the bucket.
    #[schemars(length(min = 1, max = 255))]
    pub bucket: String,
    /// Folder in the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub prefix: Option<String>,
    /// Region of the bucket. Defaults to us-east-1. Many other stores want theirs as well.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// URL of the store, for example https://s3.example.org. Defaults to Amazon's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512), regex(pattern = r"^https?://"))]
    pub endpoint: Option<String>,
    /// Whether the bucket is named in the path of a URL and not in its host. Defaults to true when an
    /// endpoint is set. Without one, it is always true for a bucket with a dot in its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub force_path_style: Option<bool>,
    /// Whether uploads carry a checksum (SHA-256), as buckets with Object Lock ask for. Defaults to true for
    /// Amazon's own endpoints; some other stores refuse it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksums: Option<bool>,
    /// Server-side encryption to ask for with each upload, where the bucket's policy wants it by name. By
    /// default, the bucket decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_side_encryption: Option<ServerSideEncryption>,
    /// ID or ARN of the KMS key to encrypt with. Implies aws:kms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048))]
    pub kms_key_id: Option<String>,
    /// Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and AWS_SESSION_TOKEN if there is
    /// one. The key ca.crt may name authorities of your own.
    #[serde(default, skip_serializing_if = "SecretReference::is_none")]
    pub credentials_secret_ref: SecretReference,
    /// ServiceAccount in the namespace of the cluster that may use the bucket: with a role of IAM, or an
    /// association of EKS Pod Identity. No keys are needed then; of the Secret only ca.crt and HTTPS_PROXY are read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub service_account_name: Option<String>,
}

/// How Amazon S3 encrypts what it stores.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerSideEncryption {
    /// With keys of S3.
    #[serde(rename = "AES256")]
    Aes256,
    /// With a key of AWS KMS.
    #[serde(rename = "aws:kms")]
    Kms,
    /// With a key of AWS KMS, in two layers.
    #[serde(rename = "aws:kms:dsse")]
    KmsTwice,
}

impl ServerSideEncryption {
    /// As S3 has it in its headers.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Aes256 => "AES256",
            Self::Kms => "aws:kms",
            Self::KmsTwice => "aws:kms:dsse",
        }
    }
}

/// A bucket of Google Cloud Storage.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct GcsStore {
    /// Name of the bucket.
    #[schemars(length(min = 1, max = 255))]
    pub bucket: String,
    /// Folder in the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub prefix: Option<String>,
    /// Secret with the key service-account.json: the key file of a service account. The key ca.crt may name
    /// authorities of your own.
    #[serde(default, skip_serializing_if = "SecretReference::is_none")]
    pub credentials_secret_ref: SecretReference,
    /// ServiceAccount in the namespace of the cluster that may use the bucket, by Workload Identity Federation. No
    /// key is needed then; of the Secret only ca.crt and HTTPS_PROXY are read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub service_account_name: Option<String>,
    /// How Google knows this Kubernetes cluster. On GKE projects/PROJECT/locations/LOCATION/clusters/CLUSTER, elsewhere
    /// projects/NUMBER/locations/global/workloadIdentityPools/POOL/providers/PROVIDER.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 512),
        regex(
            pattern = r"projects/[^/]+/locations/[^/]+/(clusters/[^/]+|workloadIdentityPools/[^/]+/providers/[^/]+)\s*$"
        )
    )]
    pub workload_identity_provider: Option<String>,
}

/// A container of Azure Blob Storage.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct AzureStore {
    /// Name of the container.
    #[schemars(length(min = 1, max = 255))]
    pub container: String,
    /// Folder in the container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub prefix: Option<String>,
    /// URL of the account, where it is not that of Azure's public cloud.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512), regex(pattern = r"^https?://"))]
    pub endpoint: Option<String>,
    /// Secret with the keys AZURE_STORAGE_ACCOUNT and AZURE_STORAGE_KEY. The key ca.crt may name authorities
    /// of your own.
    #[serde(default, skip_serializing_if = "SecretReference::is_none")]
    pub credentials_secret_ref: SecretReference,
    /// ServiceAccount in the namespace of the cluster that may use the container, by Microsoft Entra Workload ID. No
    /// key is needed then; of the Secret only ca.crt and HTTPS_PROXY are read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub service_account_name: Option<String>,
    /// Name of the storage account, beside a serviceAccountName.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub account: Option<String>,
}

/// A PersistentVolumeClaim in the namespace of the cluster. It must not be one of a member.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct VolumeStore {
    /// Name of the PersistentVolumeClaim.
    #[schemars(length(min = 1, max = 253))]
    pub claim_name: String,
    /// Folder on the volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub sub_path: Option<String>,
}

/// A Secret in the same namespace.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SecretReference {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

impl SecretReference {
    /// Whether no Secret is named.
    #[must_use]
    pub fn is_none(&self) -> bool {
        self.name.is_empty()
    }
}

impl Store {
    /// The folder under which everything is.
    #[must_use]
    pub fn prefix(&self) -> &str {
        let prefixes = [
            self.s3.as_ref().and_then(|it| it.prefix.as_deref()),
            self.gcs.as_ref().and_then(|it| it.prefix.as_deref()),
            self.azure.as_ref().and_then(|it| it.prefix.as_deref()),
            self.volume.as_ref().and_then(|it| it.sub_path.as_deref()),
        ];
        prefixes.into_iter().flatten().next().unwrap_or_default()
    }

    /// The Secret that has its credentials, and the keys of it that are read: which of them has to be
    /// there, and which environment variable it becomes.
    #[must_use]
    pub fn credentials(&self) -> Option<(&str, &'static [Credential])> {
        let s3 = self.s3.as_ref().map(|it| (&it.credentials_secret_ref, S3));
        let gcs = self.gcs.as_ref().map(|it| (&it.credentials_secret_ref, GCS));
        let azure = self.azure.as_ref().map(|it| (&it.credentials_secret_ref, AZURE));
        let (secret, keys) = s3.or(gcs).or(azure).filter(|(secret, _)| !secret.is_none())?;
        let keys = if self.service_account_name().is_some() { PROXY_ALONE } else { keys };
        Some((secret.name.as_str(), keys))
    }

    /// The ServiceAccount that may use it, where it is to be used without keys.
    #[must_use]
    pub fn service_account_name(&self) -> Option<&str> {
        let s3 = self.s3.as_ref().and_then(|it| it.service_account_name.as_deref());
        let gcs = self.gcs.as_ref().and_then(|it| it.service_account_name.as_deref());
        let azure = self.azure.as_ref().and_then(|it| it.service_account_name.as_deref());
        s3.or(gcs).or(azure)
    }

    /// Whether it is the same place, whoever uses it.
    #[must_use]
    pub fn is_same_place(&self, other: &Self) -> bool {
        let place = |store: &Self| {
            let mut place = store.clone();
            if let Some(s3) = &mut place.s3 {
                (s3.credentials_secret_ref, s3.service_account_name) = Default::default();
            }
            if let Some(gcs) = &mut place.gcs {
                (gcs.credentials_secret_ref, gcs.service_account_name) = Default::default();
                gcs.workload_identity_provider = None;
            }
            if let Some(azure) = &mut place.azure {
                (azure.credentials_secret_ref, azure.service_account_name) = Default::default();
                azure.account = None;
            }
            place
        };
        let account = |store: &Self| store.azure.as_ref().and_then(|it| it.account.clone());
        // Whoever uses keys has its name among them.
        let may_be_one = account(self).zip(account(other)).is_none_or(|(one, other)| one == other);
        may_be_one && place(self) == place(other)
    }

    /// How people write where an object in it is: `s3://BUCKET/PATH`.
    #[must_use]
    pub fn url(&self, path: &str) -> String {
        let place = match self {
            Self { s3: Some(it), .. } => format!("s3://{}", it.bucket),
            Self { gcs: Some(it), .. } => format!("gs://{}", it.bucket),
            Self { azure: Some(it), .. } => format!("azure://{}", it.container),
            Self { volume: Some(it), .. } => format!("pvc://{}", it.claim_name),
            _ => "nowhere:/".to_owned(),
        };
        format!("{place}/{path}")
    }
}

/// The environment variable of an agent with the proxy that leads to its store, whatever else is said of proxies.
pub const STORE_PROXY: &str = "STORE_PROXY";

/// The key of a store's Secret with the authorities that have signed the store's certificate. Agents get it as a
/// file, since a list of all that a company trusts is too long for a variable.
pub const STORE_AUTHORITIES: &str = "ca.crt";
/// The environment variable of an agent with the path of that file.
pub const STORE_AUTHORITIES_FILE: &str = "STORE_CA_FILE";
/// The environment variable of an agent with the path of its ServiceAccount's token for Google.
pub const STORE_TOKEN_FILE: &str = "STORE_TOKEN_FILE";

/// One key of a Secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Credential {
    /// The key in the Secret.
    pub key: &'static str,
    /// The environment variable of the agent that gets it.
    pub variable: &'static str,
    /// Whether a Secret may be without it.
    pub optional: bool,
}

const fn credential(key: &'static str, variable: &'static str, optional: bool) -> Credential {
    Credential { key, variable, optional }
}

/// A proxy may want a password, which belongs into no pod's description.
const PROXY: Credential = credential("HTTPS_PROXY", STORE_PROXY, true);

const PROXY_ALONE: &[Credential] = &[PROXY];
const S3: &[Credential] = &[
    credential("AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY_ID", false),
    credential("AWS_SECRET_ACCESS_KEY", "AWS_SECRET_ACCESS_KEY", false),
    credential("AWS_SESSION_TOKEN", "AWS_SESSION_TOKEN", true),
    PROXY,
];
const GCS: &[Credential] =
    &[credential("service-account.json", "GOOGLE_SERVICE_ACCOUNT_KEY", false), PROXY];
const AZURE: &[Credential] = &[
    credential("AZURE_STORAGE_ACCOUNT", "AZURE_STORAGE_ACCOUNT", false),
    credential("AZURE_STORAGE_KEY", "AZURE_STORAGE_KEY", false),
    PROXY,
];
