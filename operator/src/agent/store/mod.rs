//! Opens a backup store (S3, GCS, Azure or a volume), and adds configuration hints to its errors.
//!
//! Invariants:
//! - Credentials come only from the user's Secret or ServiceAccount. The node's credentials are never used, because the
//!   node may have permissions that the user lacks.
//! - Opening a bucket fails if listing it fails, because backups are found by listing. Only "access denied" is
//!   tolerated, because most backups need just write access.

mod identity;

use std::{sync::Arc, time::Duration};

use futures::StreamExt;
use object_store::{
    CredentialProvider, ObjectStore, RetryConfig,
    aws::{AmazonS3Builder, Checksum},
    azure::MicrosoftAzureBuilder,
    gcp::{GcpCredentialProvider, GoogleCloudStorageBuilder},
    path::Path,
};

use identity::GoogleTokenProvider;

use super::{
    AgentContext, STORE_MOUNT,
    http::SharedClientConnector,
    retry::{STORE_RETRY_TIMEOUT, retry_config},
};
use crate::{
    api::{
        AZURE_ACCOUNT_KEY, AzureStore, GcsStore, S3Store, STORE_TOKEN_FILE_ENV_VAR,
        ServerSideEncryption, Store, google_token_audiences,
    },
    error::error_chain_to_string,
};

#[derive(Debug, thiserror::Error)]
pub(crate) enum StoreError {
    /// The credentials Secret lacks a required key.
    #[error("no credentials for the store: key {0} is missing or empty in the store's Secret")]
    NoCredentials(&'static str),
    /// The pod's ServiceAccount has no workload identity at the store's cloud provider.
    #[error("the store's ServiceAccount has no workload identity for {0}")]
    NoIdentity(&'static str),
    #[error(
        "the Azure store has a serviceAccountName but no account: set `account` to the name of the storage account"
    )]
    NoAccount,
    /// The cloud provider did not issue credentials for the ServiceAccount.
    #[error("failed to get credentials for the store's ServiceAccount")]
    NotIdentified(#[source] object_store::Error),
    /// The endpoint is not Azure Blob Storage, so it must not receive the workload identity token.
    #[error(
        "endpoint {0} is not an Azure Blob Storage domain, so the ServiceAccount token cannot be \
         sent there safely. Either remove endpoint from the store configuration, or use an \
         account key"
    )]
    NotOfAzure(String),
    /// The store's configuration is invalid, or its directory cannot be opened.
    #[error("failed to open the store")]
    Unusable(#[source] object_store::Error),
    /// The initial listing of the store failed.
    #[error("failed to list the objects in the store")]
    NotListed(#[source] object_store::Error),
    /// The bucket or container does not exist.
    #[error(
        "{0} does not exist in the store. Create it. If it already exists and the endpoint URL \
         contains its name, remove the name from the endpoint. The request failed with"
    )]
    NoBucket(String, #[source] object_store::Error),
    /// No store type is configured.
    #[error("a store must have exactly one of s3, gcs, azure and volume")]
    None,
}

/// Opens a store and lists `folder`, so that a misconfiguration fails before any member is contacted.
pub(super) async fn open_store(
    store: &Store,
    folder: &Path,
    context: &AgentContext,
) -> Result<Arc<dyn ObjectStore>, StoreError> {
    open_store_with_retry_timeout(store, folder, context, STORE_RETRY_TIMEOUT).await
}

/// Opens a store like [`open_store`], but retries each request for up to `timeout`.
pub(super) async fn open_store_with_retry_timeout(
    store: &Store,
    folder: &Path,
    context: &AgentContext,
    timeout: Duration,
) -> Result<Arc<dyn ObjectStore>, StoreError> {
    let retry = retry_config(timeout);
    let (opened, bucket) = if let Some(s3) = &store.s3 {
        (open_s3_store(s3, context, retry).await?, format!("bucket {}", s3.bucket))
    } else if let Some(gcs) = &store.gcs {
        (open_gcs_store(gcs, context, retry).await?, format!("bucket {}", gcs.bucket))
    } else if let Some(azure) = &store.azure {
        let container = format!("container {}", azure.container);
        (open_azure_store(azure, context, retry).await?, container)
    } else if store.volume.is_some() {
        return (context.folder)(STORE_MOUNT).map_err(StoreError::Unusable);
    } else {
        return Err(StoreError::None);
    };
    let Some(Err(error)) = opened.list(Some(folder)).next().await else { return Ok(opened) };
    let message = error_chain_to_string(&error);
    if is_access_denied(&error) {
        // Credentials that can write but not list are enough for most backups; restores can use other credentials.
        Ok(opened)
    } else if matches!(error, object_store::Error::InvalidPath { .. }) {
        // The store works, but lists another tool's object with a name such as `etcd//old.db`.
        Ok(opened)
    } else if message.contains("status code: 404") {
        Err(StoreError::NoBucket(bucket, error))
    } else {
        Err(StoreError::NotListed(error))
    }
}

/// Whether the store rejected a request with HTTP 403.
pub(super) fn is_access_denied(error: &object_store::Error) -> bool {
    mentions_access_denied(&error_chain_to_string(error))
}

/// Whether an error message contains HTTP status 403.
pub(super) fn mentions_access_denied(message: &str) -> bool {
    message.contains("status code: 403")
}

/// Store error messages that indicate a missing or wrong spec field, each with its fix.
const CONFIG_HINTS_BY_ERROR_MESSAGE: [(&str, &str); 5] = [
    ("x-amz-checksum- HTTP header is required", "set checksums: true"),
    ("a header you provided implies functionality that is not implemented", "set checksums: false"),
    (
        "with an explicit deny in a resource-based policy",
        "set serverSideEncryption if the bucket policy requires encryption headers",
    ),
    ("AuthorizationHeaderMalformed", "set region"),
    ("incorrectly configured region", "set region"),
];

pub(super) fn with_configuration_hint(message: String) -> String {
    let lower = message.to_lowercase();
    let mut hints = CONFIG_HINTS_BY_ERROR_MESSAGE.iter();
    let hint = hints.find(|(symptom, _)| lower.contains(&symptom.to_lowercase()));
    let Some((_, advice)) = hint else { return message };
    format!(
        "the store rejected a request. In the store configuration, {advice}. The error was: \
         {message}"
    )
}

fn required_env_var<'a>(
    context: &'a AgentContext,
    variable: &'static str,
) -> Result<&'a str, StoreError> {
    let value = context.variables.get(variable).map(String::as_str);
    trimmed_non_empty(value).ok_or(StoreError::NoCredentials(variable))
}

/// Normalizes an endpoint URL: trims whitespace and trailing slashes, and lowercases the scheme. Adds `https://` if the
/// URL has no scheme.
fn normalize_endpoint(endpoint: &str) -> String {
    let endpoint = endpoint.trim().trim_end_matches('/');
    match endpoint.split_once("://") {
        Some((scheme, rest)) => format!("{}://{rest}", scheme.to_lowercase()),
        None => format!("https://{endpoint}"),
    }
}

fn is_plain_http(address: &str) -> bool {
    address.starts_with("http://")
}

fn is_aws_endpoint(address: &str) -> bool {
    const AWS_DOMAINS: [&str; 4] =
        [".amazonaws.com", ".amazonaws.com.cn", ".amazonaws.eu", ".api.aws"];
    let host = address.split_once("://").map_or(address, |(_, rest)| rest);
    let host = host.split(['/', ':']).next().unwrap_or_default();
    AWS_DOMAINS.iter().any(|domain| host.ends_with(domain))
}

/// Also trims a byte order mark, which a Secret has if its file was saved on Windows.
pub(super) fn trimmed_non_empty(text: Option<&str>) -> Option<&str> {
    text.map(|it| it.trim_start_matches('\u{feff}').trim()).filter(|it| !it.is_empty())
}

type OpenStoreResult = Result<Arc<dyn ObjectStore>, StoreError>;

/// Checks that the cloud provider issues credentials. Without this check, a credentials problem would surface later and
/// look like a failure of the store.
async fn check_credentials<C>(
    credentials: &Arc<dyn CredentialProvider<Credential = C>>,
) -> Result<(), StoreError> {
    credentials.get_credential().await.map(drop).map_err(StoreError::NotIdentified)
}

async fn open_s3_store(
    store: &S3Store,
    context: &AgentContext,
    retry: RetryConfig,
) -> OpenStoreResult {
    let region = trimmed_non_empty(store.region.as_deref()).unwrap_or("us-east-1");
    let endpoint = trimmed_non_empty(store.endpoint.as_deref()).map(normalize_endpoint);
    let bucket = store.bucket.trim();
    // Amazon's wildcard certificate does not match the host name of a bucket with a dot.
    let needs_path = endpoint.is_none() && bucket.contains('.');
    let in_path = needs_path || store.force_path_style.unwrap_or(endpoint.is_some());
    let elsewhere = || format!("https://s3.{region}.{}", identity::aws_domain(region));
    let is_elsewhere = identity::aws_domain(region) != identity::aws_domain("us-east-1");
    let endpoint = endpoint.or_else(|| is_elsewhere.then(elsewhere));
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_region(region)
        .with_virtual_hosted_style_request(!in_path)
        // Some S3-compatible stores lack bulk delete, and an agent deletes few files.
        .with_disable_bulk_delete(true)
        .with_http_connector(SharedClientConnector(context.http.clone()))
        .with_retry(retry);
    let without_keys = store.service_account_name.is_some();
    builder = if without_keys {
        identity::with_aws_workload_identity(builder, region, context)?
    } else {
        with_access_keys(builder, context)?
    };
    let knows_checksums = endpoint.as_deref().is_none_or(is_aws_endpoint);
    if store.checksums.unwrap_or(knows_checksums) {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    if let Some(endpoint) = endpoint {
        // `object_store` uses the endpoint verbatim, so for virtual-hosted style its host must include the bucket.
        let endpoint =
            if in_path { endpoint } else { endpoint.replacen("://", &format!("://{bucket}."), 1) };
        builder = builder.with_allow_http(is_plain_http(&endpoint)).with_endpoint(endpoint);
    }
    let built = with_server_side_encryption(builder, store).and_then(AmazonS3Builder::build);
    let built = built.map_err(StoreError::Unusable)?;
    if without_keys {
        check_credentials(built.credentials()).await?;
    }
    Ok(Arc::new(built))
}

fn with_access_keys(
    builder: AmazonS3Builder,
    context: &AgentContext,
) -> Result<AmazonS3Builder, StoreError> {
    let builder = builder
        .with_access_key_id(required_env_var(context, "AWS_ACCESS_KEY_ID")?)
        .with_secret_access_key(required_env_var(context, "AWS_SECRET_ACCESS_KEY")?);
    Ok(match required_env_var(context, "AWS_SESSION_TOKEN") {
        Ok(token) => builder.with_token(token),
        Err(_) => builder,
    })
}

fn with_server_side_encryption(
    builder: AmazonS3Builder,
    store: &S3Store,
) -> object_store::Result<AmazonS3Builder> {
    let key = trimmed_non_empty(store.kms_key_id.as_deref());
    let kind = store.server_side_encryption;
    let Some(kind) = kind.or(key.map(|_| ServerSideEncryption::Kms)) else { return Ok(builder) };
    let builder = builder.with_config("aws_server_side_encryption".parse()?, kind.header_value());
    Ok(match key {
        Some(key) => builder.with_config("aws_sse_kms_key_id".parse()?, key),
        None => builder,
    })
}

async fn open_gcs_store(
    store: &GcsStore,
    context: &AgentContext,
    retry: RetryConfig,
) -> OpenStoreResult {
    let builder = GoogleCloudStorageBuilder::new()
        .with_bucket_name(store.bucket.trim())
        .with_http_connector(SharedClientConnector(context.http.clone()))
        .with_retry(retry.clone());
    let built = if store.service_account_name.is_some() {
        let provider = store.workload_identity_provider.as_deref().and_then(google_token_audiences);
        let token = required_env_var(context, STORE_TOKEN_FILE_ENV_VAR).map(str::to_owned);
        let (Some(provider), Ok(token)) = (provider, token) else {
            return Err(StoreError::NoIdentity(
                "Google Cloud. Set workloadIdentityProvider in the store configuration",
            ));
        };
        let tokens =
            GoogleTokenProvider::new(context.http.clone(), provider.of_exchange, token, retry);
        let credentials: GcpCredentialProvider = Arc::new(tokens);
        check_credentials(&credentials).await?;
        builder.with_credentials(credentials)
    } else {
        let key = required_env_var(context, "GOOGLE_SERVICE_ACCOUNT_KEY");
        let key = key.map_err(|_| StoreError::NoCredentials("service-account.json"))?;
        builder.with_service_account_key(key)
    };
    Ok(Arc::new(built.build().map_err(StoreError::Unusable)?))
}

async fn open_azure_store(
    store: &AzureStore,
    context: &AgentContext,
    retry: RetryConfig,
) -> OpenStoreResult {
    let mut builder = MicrosoftAzureBuilder::new()
        .with_container_name(store.container.trim())
        .with_http_connector(SharedClientConnector(context.http.clone()))
        .with_retry(retry);
    let endpoint = trimmed_non_empty(store.endpoint.as_deref()).map(normalize_endpoint);
    let without_keys = store.service_account_name.is_some();
    builder = if without_keys {
        let account = trimmed_non_empty(store.account.as_deref()).ok_or(StoreError::NoAccount)?;
        let builder = builder.with_account(account);
        identity::with_azure_workload_identity(builder, endpoint.as_deref(), context)?
    } else {
        let builder = builder.with_account(required_env_var(context, AZURE_ACCOUNT_KEY)?);
        builder.with_access_key(required_env_var(context, "AZURE_STORAGE_KEY")?)
    };
    if let Some(endpoint) = endpoint {
        builder = builder.with_allow_http(is_plain_http(&endpoint)).with_endpoint(endpoint);
    }
    let built = builder.build().map_err(StoreError::Unusable)?;
    if without_keys {
        check_credentials(built.credentials()).await?;
    }
    Ok(Arc::new(built))
}

#[cfg(test)]
mod tests;
