//! Authenticates to backup stores with the pod's ServiceAccount (workload identity) instead of static keys. On AWS and
//! Azure, the cloud injects the needed settings into the pod. On Google Cloud, this module has to exchange the
//! ServiceAccount token for an access token.
//!
//! Invariants: the node's cloud identity is never used, because the node may have permissions that the user lacks.

use std::{fs, sync::Arc, time::Duration};

use async_trait::async_trait;
use http::{Method, Request, StatusCode, header::CONTENT_TYPE};
use object_store::{
    CredentialProvider, RetryConfig,
    aws::{AmazonS3Builder, AmazonS3ConfigKey},
    azure::{AzureConfigKey, MicrosoftAzureBuilder},
    client::{HttpClient, HttpErrorKind},
    gcp::GcpCredential,
};
use serde::Deserialize;
use serde_json::json;
use tokio::{
    sync::Mutex,
    time::{Instant, sleep},
};

use super::{StoreError, required_env_var};
use crate::agent::AgentContext;

/// The variables that AWS injects into a pod for IAM roles for service accounts (IRSA), and for EKS Pod Identity.
const AWS_IDENTITY_ENV_VARS: &[&[(&str, AmazonS3ConfigKey)]] = &[
    &[
        ("AWS_ROLE_ARN", AmazonS3ConfigKey::RoleArn),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", AmazonS3ConfigKey::WebIdentityTokenFile),
    ],
    &[
        (AWS_CREDENTIALS_URI_ENV_VAR, AmazonS3ConfigKey::ContainerCredentialsFullUri),
        (
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
            AmazonS3ConfigKey::ContainerAuthorizationTokenFile,
        ),
    ],
];
const AWS_CREDENTIALS_URI_ENV_VAR: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const AWS_STS_URL_ENV_VAR: &str = "AWS_ENDPOINT_URL_STS";

/// Returns the DNS domain of AWS in `region`: `amazonaws.com`, except in China and the European Sovereign Cloud.
pub(super) fn aws_domain(region: &str) -> &'static str {
    match region.split('-').next() {
        Some("cn") => "amazonaws.com.cn",
        Some("eusc") => "amazonaws.eu",
        _ => "amazonaws.com",
    }
}

pub(super) fn with_aws_workload_identity(
    mut builder: AmazonS3Builder,
    bucket_region: &str,
    context: &AgentContext,
) -> Result<AmazonS3Builder, StoreError> {
    let is_set = |(variable, _): &(&'static str, _)| required_env_var(context, variable).is_ok();
    let found = AWS_IDENTITY_ENV_VARS.iter().find(|all| all.iter().all(is_set));
    let missing = StoreError::NoIdentity(
        "AWS. Annotate the ServiceAccount with eks.amazonaws.com/role-arn, or create an EKS Pod \
         Identity association",
    );
    for (variable, key) in *found.ok_or(missing)? {
        builder = builder.with_config(*key, required_env_var(context, variable)?);
    }
    // Use STS in the pod's region, which the cluster can reach; the bucket may be in another region.
    let region = required_env_var(context, "AWS_REGION").unwrap_or(bucket_region);
    let url = match required_env_var(context, AWS_STS_URL_ENV_VAR) {
        Ok(url) => url.to_owned(),
        Err(_) => format!("https://sts.{region}.{}", aws_domain(region)),
    };
    Ok(builder.with_config(AmazonS3ConfigKey::StsEndpoint, url))
}

/// The Azure Blob Storage domains. The pod's workload identity token is sent to no other host, because a host with the
/// token gains all of the pod's permissions.
const AZURE_BLOB_DOMAINS: [&str; 3] =
    [".blob.core.windows.net", ".blob.core.usgovcloudapi.net", ".blob.core.chinacloudapi.cn"];

pub(super) fn with_azure_workload_identity(
    builder: MicrosoftAzureBuilder,
    endpoint: Option<&str>,
    context: &AgentContext,
) -> Result<MicrosoftAzureBuilder, StoreError> {
    if let Some(endpoint) = endpoint {
        let host = endpoint.strip_prefix("https://").and_then(|it| it.split('/').next());
        if !host.is_some_and(|host| AZURE_BLOB_DOMAINS.iter().any(|it| host.ends_with(it))) {
            return Err(StoreError::NotOfAzure(endpoint.to_owned()));
        }
    }
    let advice = "Azure. Annotate the ServiceAccount with azure.workload.identity/client-id, and \
                  check that the Azure Workload ID webhook is running";
    let value =
        |variable| required_env_var(context, variable).map_err(|_| StoreError::NoIdentity(advice));
    let mut builder = builder
        .with_config(AzureConfigKey::ClientId, value("AZURE_CLIENT_ID")?)
        .with_config(AzureConfigKey::AuthorityId, value("AZURE_TENANT_ID")?)
        .with_config(AzureConfigKey::FederatedTokenFile, value("AZURE_FEDERATED_TOKEN_FILE")?);
    if let Ok(authority) = required_env_var(context, "AZURE_AUTHORITY_HOST") {
        let authority = authority.trim_end_matches('/');
        builder = builder.with_config(AzureConfigKey::AuthorityHost, authority);
    }
    Ok(builder)
}

const GOOGLE_STS_URL: &str = "https://sts.googleapis.com/v1/token";
const GOOGLE_OAUTH_SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";
/// A token is refreshed this long before it expires. If the refresh fails, the old token is used until it expires.
const TOKEN_REFRESH_MARGIN: Duration = Duration::from_secs(300);

type ExpiringToken = (Arc<GcpCredential>, Instant);

/// A credential provider that exchanges a ServiceAccount token for a Google access token, and caches the result.
pub(super) struct GoogleTokenProvider {
    http: HttpClient,
    /// The STS audience, which identifies the workload identity provider.
    audience: String,
    token_file: String,
    retries: RetryConfig,
    latest: Mutex<Option<ExpiringToken>>,
}

impl std::fmt::Debug for GoogleTokenProvider {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "GoogleTokenProvider({})", self.audience)
    }
}

#[derive(Deserialize)]
struct TokenResponse {
    access_token: String,
    expires_in: u64,
}

#[derive(Debug, thiserror::Error)]
enum TokenExchangeError {
    #[error("failed to read the ServiceAccount token from {0}")]
    NoToken(String, #[source] std::io::Error),
    #[error("failed to request a token from Google STS")]
    NoAnswer(#[from] object_store::client::HttpError),
    #[error("failed to build the token request for Google STS")]
    NoRequest(#[from] http::Error),
    #[error("Google STS did not issue a token for this ServiceAccount (HTTP {0}): {1}")]
    Refused(StatusCode, String),
}

impl TokenExchangeError {
    fn is_transient(&self) -> bool {
        match self {
            Self::NoAnswer(error) => error.kind() != HttpErrorKind::Unknown,
            Self::Refused(status, _) => {
                status.is_server_error()
                    || [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(status)
            }
            Self::NoToken(..) | Self::NoRequest(_) => false,
        }
    }
}

impl GoogleTokenProvider {
    pub(super) fn new(
        http: HttpClient,
        audience: String,
        token_file: String,
        retries: RetryConfig,
    ) -> Self {
        Self { http, audience, token_file, retries, latest: Mutex::new(None) }
    }

    /// Exchanges the ServiceAccount token for a Google access token. Retries transient failures with the same backoff
    /// and time limit as store requests.
    async fn exchange_token_with_retries(&self) -> Result<ExpiringToken, TokenExchangeError> {
        let RetryConfig { backoff, retry_timeout, .. } = &self.retries;
        let (start, mut delay) = (Instant::now(), backoff.init_backoff);
        loop {
            match self.exchange_token().await {
                Err(error) if error.is_transient() && start.elapsed() < *retry_timeout => {
                    sleep(delay).await;
                    delay = (delay * 2).min(backoff.max_backoff);
                }
                result => return result,
            }
        }
    }

    async fn exchange_token(&self) -> Result<ExpiringToken, TokenExchangeError> {
        let unreadable = |error| TokenExchangeError::NoToken(self.token_file.clone(), error);
        let token = fs::read_to_string(&self.token_file).map_err(unreadable)?;
        let payload = json!({
            "grantType": "urn:ietf:params:oauth:grant-type:token-exchange",
            "requestedTokenType": "urn:ietf:params:oauth:token-type:access_token",
            "subjectTokenType": "urn:ietf:params:oauth:token-type:jwt",
            "subjectToken": token.trim(),
            "audience": self.audience,
            "scope": GOOGLE_OAUTH_SCOPE,
        });
        let request = Request::builder().method(Method::POST).uri(GOOGLE_STS_URL);
        let request = request.header(CONTENT_TYPE, "application/json");
        let sent_at = Instant::now();
        let response = self.http.execute(request.body(payload.to_string().into())?).await?;
        let status = response.status();
        let response = response.into_body().bytes().await?;
        let rejection =
            || TokenExchangeError::Refused(status, String::from_utf8_lossy(&response).into_owned());
        if !status.is_success() {
            return Err(rejection());
        }
        let read: TokenResponse = serde_json::from_slice(&response).map_err(|_| rejection())?;
        let credential = GcpCredential { bearer: read.access_token };
        Ok((Arc::new(credential), sent_at + Duration::from_secs(read.expires_in)))
    }
}

#[async_trait]
impl CredentialProvider for GoogleTokenProvider {
    type Credential = GcpCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<GcpCredential>> {
        let mut latest = self.latest.lock().await;
        let now = Instant::now();
        let old = latest.clone().filter(|(_, expiry)| *expiry > now);
        if let Some((token, expiry)) = &old
            && *expiry > now + TOKEN_REFRESH_MARGIN
        {
            return Ok(Arc::clone(token));
        }
        // While the old token is valid, the next request retries the exchange.
        let exchanged = match old {
            Some(_) => self.exchange_token().await,
            None => self.exchange_token_with_retries().await,
        };
        match exchanged {
            Ok(new) => Ok(Arc::clone(&latest.insert(new).0)),
            Err(failed) => match old {
                Some((token, _)) => Ok(token),
                None => Err(object_store::Error::Generic { store: "GCS", source: failed.into() }),
            },
        }
    }
}

#[cfg(test)]
mod tests;
