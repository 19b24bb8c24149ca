//! Tests of the requests that an agent sends to S3, using a fake server that records them.

use std::{collections::BTreeMap, sync::Mutex};

use async_trait::async_trait;
use http::{Method, Response, StatusCode};
use object_store::{
    MultipartUpload, ObjectStoreExt, PutPayload,
    client::{HttpClient, HttpError, HttpRequest, HttpResponse, HttpService},
    path::Path,
};
use serde_json::{Value, json};

use super::*;
use crate::agent::{
    BackupJob,
    backup::find_existing_backup,
    fixtures::{agent_context, parse_job},
};

type RecordedRequests = Arc<Mutex<Vec<http::request::Parts>>>;

#[derive(Debug)]
struct FakeS3 {
    sent: RecordedRequests,
    /// The response to list requests.
    lists: (StatusCode, &'static str),
}

#[async_trait]
impl HttpService for FakeS3 {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let head = request.into_parts().0;
        let query = head.uri.query().unwrap_or_default();
        let (status, body) = match head.method {
            Method::GET if query.contains("list-type") => self.lists,
            Method::POST if query.contains("uploads") => (
                StatusCode::OK,
                "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>",
            ),
            _ => (StatusCode::OK, ""),
        };
        self.sent.lock().expect("a list").push(head);
        let response = Response::builder().status(status).header("etag", "e");
        Ok(response.body(body.to_owned().into()).expect("an answer"))
    }
}

const EMPTY_LISTING: (StatusCode, &str) = (StatusCode::OK, "<ListBucketResult></ListBucketResult>");

async fn open_fake_s3(
    fields: Value,
    lists: (StatusCode, &'static str),
) -> (OpenStoreResult, RecordedRequests) {
    let mut s3 = json!({"bucket": "backups", "credentialsSecretRef": {"name": "keys"}});
    for (field, value) in fields.as_object().expect("fields") {
        s3[field] = value.clone();
    }
    let store: Store = serde_json::from_value(json!({"s3": s3})).expect("a store");
    let sent = RecordedRequests::default();
    let keys = [("AWS_ACCESS_KEY_ID", "\u{feff}id\n"), ("AWS_SECRET_ACCESS_KEY", " secret\r\n")];
    let variables = BTreeMap::from(keys.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let http = HttpClient::new(FakeS3 { sent: Arc::clone(&sent), lists });
    let context = agent_context(http, variables);
    (open_store(&store, &Path::from("shop/demo/u1"), &context).await, sent)
}

/// Returns the requests of one simple and one multipart upload to an S3 store with these `fields`.
async fn upload_requests(fields: Value) -> Vec<http::request::Parts> {
    let (store, sent) = open_fake_s3(fields, EMPTY_LISTING).await;
    let (store, path) = (store.expect("a store"), Path::from("a"));
    store.put(&path, PutPayload::from_static(b"{}")).await.expect("an answer");
    let mut parts = store.put_multipart(&path).await.expect("an upload");
    parts.put_part(PutPayload::from_static(b"part")).await.expect("an answer");
    let sent = std::mem::take(&mut *sent.lock().expect("a list"));
    sent.into_iter().filter(|it| it.method != Method::GET).collect()
}

fn header<'a>(request: &'a http::request::Parts, name: &str) -> Option<&'a str> {
    request.headers.get(name)?.to_str().ok()
}

#[tokio::test]
async fn uploads_have_a_checksum_if_the_store_supports_it() {
    let amazon = "https://s3.eu-central-1.amazonaws.com";
    let other = "https://minio.example.org:9000";
    for (fields, expected) in [
        (json!({}), true),
        (json!({"endpoint": amazon}), true),
        (json!({"endpoint": other}), false),
        (json!({"endpoint": other, "checksums": true}), true),
        (json!({"checksums": false}), false),
    ] {
        for request in upload_requests(fields.clone()).await {
            let sum = ["x-amz-checksum-sha256", "x-amz-checksum-algorithm"];
            let found = sum.iter().any(|name| header(&request, name).is_some());
            assert_eq!(found, expected, "{fields}: {request:?}");
        }
    }
}

#[tokio::test]
async fn uploads_set_server_side_encryption_headers() {
    let key = "arn:aws:kms:eu-central-1:1:key/k";
    for (fields, expected) in [
        (json!({}), [None, None]),
        (json!({"serverSideEncryption": "AES256"}), [Some("AES256"), None]),
        (json!({"kmsKeyId": format!("{key}\n")}), [Some("aws:kms"), Some(key)]),
        (
            json!({"serverSideEncryption": "aws:kms:dsse", "kmsKeyId": key}),
            [Some("aws:kms:dsse"), Some(key)],
        ),
    ] {
        let requests = upload_requests(fields.clone()).await;
        // Parts inherit the encryption of their upload and must not repeat the headers.
        for request in requests.iter().take(2) {
            let names = ["", "-aws-kms-key-id"];
            let names = names.map(|it| format!("x-amz-server-side-encryption{it}"));
            assert_eq!(names.map(|name| header(request, &name)), expected, "{fields}");
        }
    }
}

#[tokio::test]
async fn endpoint_region_and_bucket_are_normalized() {
    for (fields, expected) in [
        (json!({}), "https://backups.s3.us-east-1.amazonaws.com/a"),
        (json!({"region": "eu-central-1\n"}), "https://backups.s3.eu-central-1.amazonaws.com/a"),
        (json!({"region": "cn-north-1"}), "https://backups.s3.cn-north-1.amazonaws.com.cn/a"),
        (json!({"bucket": "b.example"}), "https://s3.us-east-1.amazonaws.com/b.example/a"),
        (
            json!({"bucket": "b.example", "region": "cn-north-1"}),
            "https://s3.cn-north-1.amazonaws.com.cn/b.example/a",
        ),
        (json!({"endpoint": "https://minio:9000/"}), "https://minio:9000/backups/a"),
        (json!({"endpoint": "HTTP://minio:9000 \n"}), "http://minio:9000/backups/a"),
        (json!({"endpoint": "minio:9000"}), "https://minio:9000/backups/a"),
        (
            json!({"endpoint": "https://example.org/s3//", "bucket": "backups "}),
            "https://example.org/s3/backups/a",
        ),
        (
            json!({"endpoint": "https://s3.example.org/", "forcePathStyle": false}),
            "https://backups.s3.example.org/a",
        ),
    ] {
        let requests = upload_requests(fields.clone()).await;
        assert_eq!(requests[0].uri.to_string(), expected, "{fields}");
        let signed = header(&requests[0], "authorization").expect("a signature");
        assert!(signed.contains("Credential=id/"), "{signed}");
    }
}

#[tokio::test]
async fn files_are_found_below_a_prefix_that_begins_with_a_blank() {
    const LISTING_RESPONSE: &str = "<ListBucketResult><Contents><Key> prod/a</Key><Size>1</Size>\
        <LastModified>2026-12-20T06:00:00.000Z</LastModified></Contents></ListBucketResult>";
    let (store, _) = open_fake_s3(json!({}), (StatusCode::OK, LISTING_RESPONSE)).await;
    let found = store.expect("a store").list(None).next().await;
    let found = found.expect("a file").expect("an answer");
    assert_eq!(found.location.as_ref(), " prod/a");
}

#[tokio::test]
async fn failed_listing_rejects_the_store_unless_access_is_denied() {
    let refused = async |status, body| {
        let (store, _) =
            open_fake_s3(json!({"endpoint": "http://minio/backups"}), (status, body)).await;
        store.map(drop).map_err(|failed| error_chain_to_string(&failed))
    };
    let missing = refused(StatusCode::NOT_FOUND, "<Error><Code>NoSuchKey</Code></Error>").await;
    let missing = missing.unwrap_err();
    assert!(missing.contains("bucket backups does not exist in the store"), "{missing}");
    assert!(missing.contains("remove the name from the endpoint"), "{missing}");
    let wrong = "<Code>AuthorizationHeaderMalformed</Code> the region 'us-east-1' is wrong";
    let wrong = with_configuration_hint(refused(StatusCode::BAD_REQUEST, wrong).await.unwrap_err());
    let hint =
        "the store rejected a request. In the store configuration, set region. The error was: ";
    assert!(wrong.starts_with(hint), "{wrong}");
    let may_only_store = refused(StatusCode::FORBIDDEN, "<Code>AccessDenied</Code>").await;
    assert_eq!(may_only_store, Ok(()));
}

#[tokio::test]
async fn without_list_permission_only_unambiguous_backups_are_taken() {
    let refused = (StatusCode::FORBIDDEN, "<Code>AccessDenied</Code>");
    let store = open_fake_s3(json!({}), refused).await.0.expect("a store");
    let outcome = async |flags: &str| {
        let times = "--time 2026-12-20T12:00:00Z --cluster-since 2026-12-20T06:00:00Z";
        let job: BackupJob = parse_job(&format!("--name b {times} {flags}"));
        let found = find_existing_backup(&store, &job, 1).await;
        found.map(|it| it.is_some()).map_err(|error| error.to_string())
    };
    let keep = r#"--keep {"last":1,"daily":0,"weekly":0}"#;
    assert_eq!(outcome(keep).await, Ok(false));
    for flags in [String::new(), format!("{keep} --only-found")] {
        let refused = outcome(&flags).await.expect_err("the backup may already exist");
        assert!(refused.contains("s3:ListBucket"), "{refused}");
    }
}

#[tokio::test]
async fn an_unrelated_object_with_an_empty_path_segment_does_not_block_the_store() {
    let listing = "<ListBucketResult><Contents><Key>shop/demo/u1//old.db</Key><Size>1</Size>\
                   <LastModified>2026-12-20T06:00:00Z</LastModified></Contents></ListBucketResult>";
    let (store, _) = open_fake_s3(json!({}), (StatusCode::OK, listing)).await;
    assert!(store.is_ok(), "{store:?}");
}
