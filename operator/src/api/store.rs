//! Backup store configuration: buckets, volumes, and the Secret keys that hold their credentials.
//!
//! Invariants: exactly one kind of store is set, and credentials never appear in the operator's own resources.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Destination of backups. Set exactly one of s3, gcs, azure and volume.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new(
    "[has(self.s3), has(self.gcs), has(self.azure), has(self.volume)].exists_one(it, it)"
).message("a store must have exactly one of s3, gcs, azure and volume"))]
pub struct Store {
    /// An Amazon S3 or S3-compatible bucket.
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

/// An Amazon S3 or S3-compatible bucket.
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
    /// Region of the bucket. Defaults to us-east-1. Amazon S3 and many S3-compatible stores require the correct region.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// URL of the store, for example https://s3.example.org. Defaults to Amazon S3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512), regex(pattern = r"^https?://"))]
    pub endpoint: Option<String>,
    /// Whether to use path-style URLs (HOST/BUCKET) instead of virtual-hosted URLs (BUCKET.HOST). Defaults to true if
    /// `endpoint` is set. Without `endpoint`, a bucket with a dot in its name always uses path-style URLs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub force_path_style: Option<bool>,
    /// Whether uploads include a SHA-256 checksum, which buckets with Object Lock require. Defaults to true only for
    /// Amazon's endpoints, because some other stores reject the checksum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksums: Option<bool>,
    /// Server-side encryption to request with each upload, for bucket policies that require it. By default, the
    /// bucket's own setting applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_side_encryption: Option<ServerSideEncryption>,
    /// ID or ARN of the KMS key to encrypt with. If set, `serverSideEncryption` defaults to aws:kms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048))]
    pub kms_key_id: Option<String>,
    /// Secret with the keys AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and, optionally, AWS_SESSION_TOKEN. The optional
    /// key ca.crt holds custom CA certificates.
    #[serde(default, skip_serializing_if = "SecretReference::is_none")]
    pub credentials_secret_ref: SecretReference,
    /// ServiceAccount in the cluster's namespace that can access the bucket through an IAM role or an EKS Pod Identity
    /// association. Access keys are then not needed, and only ca.crt and HTTPS_PROXY are read from the Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub service_account_name: Option<String>,
}

/// Server-side encryption mode of Amazon S3.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerSideEncryption {
    /// Encryption with S3-managed keys (SSE-S3).
    #[serde(rename = "AES256")]
    Aes256,
    /// Encryption with an AWS KMS key (SSE-KMS).
    #[serde(rename = "aws:kms")]
    Kms,
    /// Dual-layer encryption with an AWS KMS key (DSSE-KMS).
    #[serde(rename = "aws:kms:dsse")]
    KmsTwice,
}

impl ServerSideEncryption {
    /// Returns the value of the `x-amz-server-side-encryption` header.
    #[must_use]
    pub(crate) const fn header_value(self) -> &'static str {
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
    /// Secret with the key service-account.json, which holds the key file of a Google service account. The optional key
    /// ca.crt holds custom CA certificates.
    #[serde(default, skip_serializing_if = "SecretReference::is_none")]
    pub credentials_secret_ref: SecretReference,
    /// ServiceAccount in the cluster's namespace that can access the bucket through Workload Identity Federation. A key
    /// file is then not needed, and only ca.crt and HTTPS_PROXY are read from the Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub service_account_name: Option<String>,
    /// Workload identity provider of this Kubernetes cluster. On GKE:
    /// projects/PROJECT/locations/LOCATION/clusters/CLUSTER. Elsewhere:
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
    /// URL of the storage account. Needed only outside Azure's public cloud.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512), regex(pattern = r"^https?://"))]
    pub endpoint: Option<String>,
    /// Secret with the keys AZURE_STORAGE_ACCOUNT and AZURE_STORAGE_KEY. The optional key ca.crt holds custom CA
    /// certificates.
    #[serde(default, skip_serializing_if = "SecretReference::is_none")]
    pub credentials_secret_ref: SecretReference,
    /// ServiceAccount in the cluster's namespace that can access the container through Microsoft Entra Workload ID. An
    /// account key is then not needed, and only ca.crt and HTTPS_PROXY are read from the Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub service_account_name: Option<String>,
    /// Name of the storage account. Required if `serviceAccountName` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub account: Option<String>,
}

/// A PersistentVolumeClaim in the namespace of the cluster. It must not be a member's data volume.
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
    #[must_use]
    pub(crate) fn is_none(&self) -> bool {
        self.name.is_empty()
    }
}

impl Store {
    /// Returns the folder within the bucket or volume that holds all backups.
    #[must_use]
    pub(crate) fn prefix(&self) -> &str {
        let prefixes = [
            self.s3.as_ref().and_then(|it| it.prefix.as_deref()),
            self.gcs.as_ref().and_then(|it| it.prefix.as_deref()),
            self.azure.as_ref().and_then(|it| it.prefix.as_deref()),
            self.volume.as_ref().and_then(|it| it.sub_path.as_deref()),
        ];
        prefixes.into_iter().flatten().next().unwrap_or_default()
    }

    /// Returns the name of the credentials Secret and the keys to read from it.
    #[must_use]
    pub(crate) fn credentials(&self) -> Option<(&str, &'static [SecretKeyMapping])> {
        let s3 = self.s3.as_ref().map(|it| (&it.credentials_secret_ref, S3_CREDENTIALS));
        let gcs = self.gcs.as_ref().map(|it| (&it.credentials_secret_ref, GCS_CREDENTIALS));
        let azure =
            self.azure.as_ref().map(|it| (&it.credentials_secret_ref, AZURE_SECRET_KEY_MAPPINGS));
        let (secret, keys) = s3.or(gcs).or(azure).filter(|(secret, _)| !secret.is_none())?;
        let keys = self.service_account_name().map_or(keys, |_| WORKLOAD_IDENTITY_SECRET_MAPPINGS);
        Some((secret.name.as_str(), keys))
    }

    /// Returns the ServiceAccount for workload identity, if one is configured.
    #[must_use]
    pub(crate) fn service_account_name(&self) -> Option<&str> {
        let s3 = self.s3.as_ref().and_then(|it| it.service_account_name.as_deref());
        let gcs = self.gcs.as_ref().and_then(|it| it.service_account_name.as_deref());
        let azure = self.azure.as_ref().and_then(|it| it.service_account_name.as_deref());
        s3.or(gcs).or(azure)
    }

    /// Whether both stores refer to the same location, ignoring credentials and upload settings.
    #[must_use]
    pub(crate) fn is_same_location(&self, other: &Self) -> bool {
        let location = |store: &Self| {
            let mut location = store.clone();
            if let Some(s3) = &mut location.s3 {
                (s3.credentials_secret_ref, s3.service_account_name) = Default::default();
                (s3.server_side_encryption, s3.kms_key_id, s3.checksums) = Default::default();
            }
            if let Some(gcs) = &mut location.gcs {
                (gcs.credentials_secret_ref, gcs.service_account_name) = Default::default();
                gcs.workload_identity_provider = None;
            }
            if let Some(azure) = &mut location.azure {
                (azure.credentials_secret_ref, azure.service_account_name) = Default::default();
                azure.account = None;
            }
            location
        };
        let account = |store: &Self| store.azure.as_ref().and_then(|it| it.account.clone());
        // With key authentication, the account name is in the Secret and cannot be compared.
        let may_be_one = account(self).zip(account(other)).is_none_or(|(one, other)| one == other);
        may_be_one && location(self) == location(other)
    }

    /// Returns the display URL of an object in the store, such as `s3://BUCKET/PATH`.
    #[must_use]
    pub(crate) fn url(&self, path: &str) -> String {
        let location = match self {
            Self { s3: Some(it), .. } => format!("s3://{}", it.bucket),
            Self { gcs: Some(it), .. } => format!("gs://{}", it.bucket),
            Self { azure: Some(it), .. } => format!("azure://{}", it.container),
            Self { volume: Some(it), .. } => format!("pvc://{}", it.claim_name),
            _ => "nowhere:/".to_owned(),
        };
        format!("{location}/{path}")
    }
}

/// The environment variable that holds the proxy URL for the backup store. It takes precedence over standard variables
/// such as `HTTPS_PROXY`.
pub(crate) const STORE_PROXY_ENV_VAR: &str = "STORE_PROXY";

/// The key in the store's Secret, and the environment variable, with the name of the Azure storage account.
pub(crate) const AZURE_ACCOUNT_KEY: &str = "AZURE_STORAGE_ACCOUNT";

/// The name of the entry that holds the CA bundle in the backup store's Secret. Backup and restore pods mount the
/// bundle as a file, because it can be too large for an environment variable.
pub(crate) const STORE_CA_BUNDLE_SECRET_ENTRY: &str = "ca.crt";
/// The environment variable that gives backup and restore pods the path of the backup store's CA bundle.
pub(crate) const STORE_CA_FILE_ENV_VAR: &str = "STORE_CA_FILE";
/// The environment variable that holds the path of a ServiceAccount token. Backup and restore pods use the token to
/// authenticate to Google Cloud.
pub(crate) const STORE_TOKEN_FILE_ENV_VAR: &str = "STORE_TOKEN_FILE";

/// Maps a key in the backup store's credentials Secret to an environment variable in backup and restore pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SecretKeyMapping {
    pub key: &'static str,
    /// The environment variable through which the backup or restore pod receives the Secret key's value.
    pub variable: &'static str,
    /// Whether the key may be missing from the Secret.
    pub optional: bool,
}

const fn secret_key_mapping(
    key: &'static str,
    variable: &'static str,
    optional: bool,
) -> SecretKeyMapping {
    SecretKeyMapping { key, variable, optional }
}

/// Passes the optional `HTTPS_PROXY` key of the store's Secret to the backup pod. The proxy URL is kept in the Secret
/// because it may contain a password.
const PROXY_URL_SECRET_KEY_MAPPING: SecretKeyMapping =
    secret_key_mapping("HTTPS_PROXY", STORE_PROXY_ENV_VAR, true);

const WORKLOAD_IDENTITY_SECRET_MAPPINGS: &[SecretKeyMapping] = &[PROXY_URL_SECRET_KEY_MAPPING];
const S3_CREDENTIALS: &[SecretKeyMapping] = &[
    secret_key_mapping("AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY_ID", false),
    secret_key_mapping("AWS_SECRET_ACCESS_KEY", "AWS_SECRET_ACCESS_KEY", false),
    secret_key_mapping("AWS_SESSION_TOKEN", "AWS_SESSION_TOKEN", true),
    PROXY_URL_SECRET_KEY_MAPPING,
];
const GCS_CREDENTIALS: &[SecretKeyMapping] = &[
    secret_key_mapping("service-account.json", "GOOGLE_SERVICE_ACCOUNT_KEY", false),
    PROXY_URL_SECRET_KEY_MAPPING,
];
const AZURE_SECRET_KEY_MAPPINGS: &[SecretKeyMapping] = &[
    secret_key_mapping(AZURE_ACCOUNT_KEY, AZURE_ACCOUNT_KEY, false),
    secret_key_mapping("AZURE_STORAGE_KEY", "AZURE_STORAGE_KEY", false),
    PROXY_URL_SECRET_KEY_MAPPING,
];

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn credentials_and_upload_settings_are_not_part_of_the_location() {
        let store = |s3: Value| serde_json::from_value::<Store>(json!({"s3": s3})).unwrap();
        let before = store(json!({"bucket": "a", "credentialsSecretRef": {"name": "old"}}));
        let after = |bucket: &str| {
            store(json!({
                "bucket": bucket, "credentialsSecretRef": {"name": "new"},
                "serverSideEncryption": "aws:kms", "kmsKeyId": "alias/etcd", "checksums": false,
            }))
        };
        assert!(before.is_same_location(&after("a")));
        assert!(!before.is_same_location(&after("b")));
    }
}
