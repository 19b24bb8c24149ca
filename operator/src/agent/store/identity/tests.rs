//! Tests of the requests that an agent sends to each cloud provider when it uses workload identity.

use std::{collections::VecDeque, sync::Mutex as Lock};

use http::{Response, StatusCode};
use object_store::{
    client::{HttpError, HttpRequest, HttpResponse, HttpService},
    path::Path,
};
use serde_json::Value;

use super::*;
use crate::{
    agent::{fixtures::agent_context, retry::retry_config, store::open_store},
    api::{STORE_TOKEN_FILE_ENV_VAR, Store},
    error::error_chain_to_string,
};

/// The URL, `Authorization` header and body of each recorded request.
type RecordedRequests = Vec<(String, String, String)>;

/// A fake cloud API that returns its responses in order and then repeats the last one.
#[derive(Debug)]
struct FakeCloud {
    responses: Lock<VecDeque<(StatusCode, &'static str)>>,
    sent: Arc<Lock<RecordedRequests>>,
}

#[async_trait]
impl HttpService for FakeCloud {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let authorization = request.headers().get("authorization");
        let authorization = authorization.and_then(|it| it.to_str().ok()).unwrap_or_default();
        let payload = request.body().as_bytes().map(|it| String::from_utf8_lossy(it).into_owned());
        let request =
            (request.uri().to_string(), authorization.to_owned(), payload.unwrap_or_default());
        self.sent.lock().expect("a list").push(request);
        let mut responses = self.responses.lock().expect("a list");
        let next =
            if responses.len() > 1 { responses.pop_front() } else { responses.front().copied() };
        let (status, body) = next.expect("an answer");
        Ok(Response::builder().status(status).body(body.to_owned().into()).expect("an answer"))
    }
}

fn fake_cloud(
    responses: &[(StatusCode, &'static str)],
) -> (HttpClient, Arc<Lock<RecordedRequests>>) {
    let sent = Arc::<Lock<RecordedRequests>>::default();
    let responses = Lock::new(responses.iter().copied().collect());
    (HttpClient::new(FakeCloud { responses, sent: Arc::clone(&sent) }), sent)
}

/// Opens `store` with these environment variables, and returns the result and the recorded requests. The value `TOKEN`
/// is replaced with the path of a token file.
async fn try_open(
    store: Value,
    variables: &[(&str, &str)],
    responses: &[(StatusCode, &'static str)],
) -> (Result<(), String>, RecordedRequests) {
    let folder = tempfile::tempdir().expect("a folder");
    let token = folder.path().join("token");
    fs::write(&token, "of-kubernetes").expect("a file");
    let token = token.display().to_string();
    let (http, sent) = fake_cloud(responses);
    let variables = variables.iter().map(|(name, value)| {
        ((*name).to_owned(), if *value == "TOKEN" { token.clone() } else { (*value).to_owned() })
    });
    let context = agent_context(http, variables.collect());
    let store: Store = serde_json::from_value(store).expect("a store");
    let outcome = open_store(&store, &Path::from("shop/demo/u1"), &context).await;
    let sent = std::mem::take(&mut *sent.lock().expect("a list"));
    (outcome.map(drop).map_err(|failed| error_chain_to_string(&failed)), sent)
}

const AWS_STS_RESPONSE: &str = "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
    <AccessKeyId>ASIA</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>\
    <Expiration>2099-01-01T00:00:00Z</Expiration>\
    </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>";
const EKS_CREDENTIALS_RESPONSE: &str = r#"{"AccessKeyId": "ASIA", "SecretAccessKey": "s", "Token": "t",
    "Expiration": "2099-01-01T00:00:00Z"}"#;
const EMPTY_LISTING: (StatusCode, &str) = (StatusCode::OK, "<ListBucketResult></ListBucketResult>");
const IRSA_ENV_VARS: [(&str, &str); 2] =
    [("AWS_ROLE_ARN", "arn:aws:iam::1:role/backups"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "TOKEN")];

fn azure_store_spec() -> Value {
    json!({"azure": {"container": "c", "account": "a", "serviceAccountName": "backups"}})
}

fn s3_store_spec(region: &str) -> Value {
    json!({"s3": {"bucket": "b", "region": region, "serviceAccountName": "backups"}})
}

#[tokio::test]
async fn aws_credentials_come_from_irsa_or_pod_identity() {
    let pod = [
        (AWS_CREDENTIALS_URI_ENV_VAR, "http://169.254.170.23/v1/credentials"),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "TOKEN"),
    ];
    for (region, variables, response, request) in [
        ("eu-west-1", IRSA_ENV_VARS, AWS_STS_RESPONSE, "https://sts.eu-west-1.amazonaws.com/"),
        ("cn-north-1", IRSA_ENV_VARS, AWS_STS_RESPONSE, "https://sts.cn-north-1.amazonaws.com.cn/"),
        ("eu-west-1", pod, EKS_CREDENTIALS_RESPONSE, "http://169.254.170.23/v1/credentials"),
    ] {
        let responses = [(StatusCode::OK, response), EMPTY_LISTING];
        let (outcome, sent) = try_open(s3_store_spec(region), &variables, &responses).await;
        assert_eq!(outcome, Ok(()));
        assert!(sent[0].0.starts_with(request), "{sent:?}");
        assert!(sent[1].1.contains("Credential=ASIA/"), "{sent:?}");
    }
}

#[tokio::test]
async fn no_request_is_sent_without_a_workload_identity() {
    let mut foreign_azure = azure_store_spec();
    foreign_azure["azure"]["endpoint"] = json!("https://example.org/a");
    let google = json!({"gcs": {"bucket": "b", "serviceAccountName": "backups"}});
    for (store, variables, expected) in [
        (s3_store_spec("eu-west-1"), vec![], "no workload identity for AWS"),
        (s3_store_spec("eu-west-1"), vec![IRSA_ENV_VARS[0]], "no workload identity for AWS"),
        (azure_store_spec(), vec![], "no workload identity for Azure"),
        (foreign_azure, vec![], "remove endpoint"),
        (google, vec![(STORE_TOKEN_FILE_ENV_VAR, "TOKEN")], "no workload identity for Google"),
    ] {
        let (outcome, sent) = try_open(store, &variables, &[EMPTY_LISTING]).await;
        let message = outcome.expect_err("the pod has no identity");
        assert!(message.contains(expected), "{message}");
        assert_eq!(sent, []);
    }
}

#[tokio::test]
async fn sts_denial_is_not_reported_as_a_store_error() {
    let refused =
        "<Code>AccessDenied</Code> Not authorized to perform sts:AssumeRoleWithWebIdentity";
    let responses = [(StatusCode::FORBIDDEN, refused)];
    let (outcome, _) = try_open(s3_store_spec("eu-west-1"), &IRSA_ENV_VARS, &responses).await;
    let message = outcome.expect_err("STS denies access");
    let expected = "failed to get credentials for the store's ServiceAccount";
    assert!(message.starts_with(expected), "{message}");
}

#[tokio::test]
async fn azure_token_request_uses_the_injected_variables() {
    let variables = [
        ("AZURE_CLIENT_ID", "client"),
        ("AZURE_TENANT_ID", "tenant"),
        ("AZURE_FEDERATED_TOKEN_FILE", "TOKEN"),
        ("AZURE_AUTHORITY_HOST", "https://login.microsoftonline.com/"),
    ];
    let token = r#"{"access_token": "of-azure", "expires_in": 3600, "token_type": "Bearer"}"#;
    let none = "<EnumerationResults><Blobs></Blobs></EnumerationResults>";
    let responses = [(StatusCode::OK, token), (StatusCode::OK, none)];
    let (outcome, sent) = try_open(azure_store_spec(), &variables, &responses).await;
    assert_eq!(outcome, Ok(()));
    assert_eq!(sent[0].0, "https://login.microsoftonline.com/tenant/oauth2/v2.0/token");
    assert!(sent[1].0.starts_with("https://a.blob.core.windows.net/c"), "{sent:?}");
    assert_eq!(sent[1].1, "Bearer of-azure");
}

const GOOGLE_TOKEN_RESPONSES: [&str; 2] = [
    r#"{"access_token": "first", "expires_in": 3600, "token_type": "Bearer"}"#,
    r#"{"access_token": "second", "expires_in": 3600, "token_type": "Bearer"}"#,
];

#[tokio::test]
async fn google_exchanges_the_service_account_token() {
    let cluster = "projects/shop/locations/europe-west1/clusters/prod";
    let store = json!({"gcs": {
        "bucket": "b", "serviceAccountName": "backups", "workloadIdentityProvider": cluster,
    }});
    let responses = [(StatusCode::OK, GOOGLE_TOKEN_RESPONSES[0]), EMPTY_LISTING];
    let variables = [(STORE_TOKEN_FILE_ENV_VAR, "TOKEN")];
    let (outcome, sent) = try_open(store, &variables, &responses).await;
    assert_eq!(outcome, Ok(()));
    assert_eq!(sent[0].0, GOOGLE_STS_URL);
    let request: Value = serde_json::from_str(&sent[0].2).expect("JSON");
    assert_eq!(request["subjectToken"], "of-kubernetes");
    let audience = request["audience"].as_str().unwrap_or_default();
    assert!(audience.starts_with("identitynamespace:shop.svc.id.goog:https://"), "{audience}");
    assert_eq!(sent[1].1, "Bearer first");
}

#[tokio::test(start_paused = true)]
async fn token_is_refreshed_before_it_expires() {
    let folder = tempfile::tempdir().expect("a folder");
    let token = folder.path().join("token");
    fs::write(&token, "of-kubernetes").expect("a file");
    let failed = (StatusCode::SERVICE_UNAVAILABLE, "later");
    let [first, second] = GOOGLE_TOKEN_RESPONSES.map(|it| (StatusCode::OK, it));
    let (http, sent) = fake_cloud(&[first, failed, second, failed]);
    let (token, retries) = (token.display().to_string(), retry_config(Duration::ZERO));
    let provider = GoogleTokenProvider::new(http, "a".to_owned(), token, retries);
    let mut given = Vec::new();
    for minutes in [0, 54, 2, 1, 54, 6] {
        tokio::time::advance(Duration::from_secs(60 * minutes)).await;
        let credential = provider.get_credential().await;
        given.push(credential.map_or_else(|_| "none".to_owned(), |it| it.bearer.clone()));
    }
    assert_eq!(given, ["first", "first", "first", "second", "second", "none"]);
    assert_eq!(sent.lock().expect("a list").len(), 4);
}

#[tokio::test(start_paused = true)]
async fn only_transient_failures_of_the_token_exchange_are_retried() {
    let store = json!({"gcs": {
        "bucket": "b", "serviceAccountName": "backups",
        "workloadIdentityProvider": "projects/shop/locations/europe-west1/clusters/prod",
    }});
    let variables = [(STORE_TOKEN_FILE_ENV_VAR, "TOKEN")];
    let unavailable = (StatusCode::SERVICE_UNAVAILABLE, "later");
    let throttled = (StatusCode::TOO_MANY_REQUESTS, "later");
    let responses =
        [unavailable, throttled, (StatusCode::OK, GOOGLE_TOKEN_RESPONSES[0]), EMPTY_LISTING];
    assert_eq!(try_open(store.clone(), &variables, &responses).await.0, Ok(()));
    let (outcome, _) = try_open(store.clone(), &variables, &[unavailable]).await;
    assert!(outcome.is_err_and(|error| error.contains("503")));
    let (outcome, requests) = try_open(store, &variables, &[(StatusCode::BAD_REQUEST, "no")]).await;
    assert!(outcome.is_err());
    assert_eq!(requests.len(), 1);
}
