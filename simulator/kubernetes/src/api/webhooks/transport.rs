//! Sends one review to a webhook, and checks that the reply answers it.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response, Uri, header};
use http_body_util::Full;
use serde_json::Value;
use tower::BoxError;

use super::{
    WebhookAnswer,
    reply::{HttpResult, TIMEOUT_MESSAGE},
    to_json_text,
};
use crate::{api::decode_base64, object::Meta};

/// A webhook server in this process.
pub(crate) type WebhookHandler =
    Arc<dyn Fn(Request<Full<Bytes>>) -> BoxFuture<'static, HttpResult> + Send + Sync>;

pub(super) struct WebhookCall {
    pub(super) destination: Destination,
    pub(super) timeout: Duration,
    pub(super) review: Value,
}

pub(super) struct Destination {
    /// The URL of the webhook. Its host is the name that the server's certificate must have.
    pub(super) url: Uri,
    pub(super) route: Route,
}

pub(super) enum Route {
    InProcess(WebhookHandler),
    #[cfg_attr(
        not(feature = "tls"),
        expect(dead_code, reason = "only the HTTPS client reads the fields")
    )]
    Https {
        address: (String, u16),
        ca_bundle: Vec<u8>,
        /// The current time, if the server runs on the clock of this runtime.
        shared_time: Option<jiff::Timestamp>,
    },
}

/// The reason that a webhook gave no verdict. Its `failurePolicy` decides what follows.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum CallFailure {
    #[error("{0}")]
    Transport(String),
    #[error("{0}")]
    InvalidResponse(String),
    #[error("not modelled: {0}")]
    NotModelled(String),
}

impl CallFailure {
    pub(super) fn not_modelled(&self) -> Option<&Self> {
        matches!(self, Self::NotModelled(_)).then_some(self)
    }

    pub(super) fn for_admission(&self) -> String {
        match self {
            Self::InvalidResponse(_) => format!("received invalid webhook response: {self}"),
            Self::Transport(_) | Self::NotModelled(_) => format!("failed to call webhook: {self}"),
        }
    }
}

impl WebhookCall {
    pub(super) fn needs_connection(&self) -> bool {
        matches!(self.destination.route, Route::Https { .. })
    }

    pub(super) async fn send(self) -> WebhookAnswer {
        let Self { destination: Destination { url, route }, timeout, review } = self;
        let url = format!("{url}?timeout={}s", timeout.as_secs());
        let failed = |why: BoxError| CallFailure::Transport(format!("Post {url:?}: {why}"));
        let request = Request::post(&url)
            .header(header::CONTENT_TYPE, "application/json")
            .header(header::ACCEPT, "application/json, */*")
            .header(header::USER_AGENT, "kube-apiserver-admission")
            .body(Full::from(to_json_text(&review)))
            .map_err(|it| failed(it.into()))?;
        let reply = match route {
            Route::InProcess(handler) => {
                let reply = tokio::time::timeout(timeout, handler(request)).await;
                reply.unwrap_or_else(|_| Err(TIMEOUT_MESSAGE.into()))
            }
            #[cfg(feature = "tls")]
            Route::Https { address, ca_bundle, shared_time: Some(now) } => {
                let reply = super::https::post_on_this_runtime(address, ca_bundle, request, now);
                let reply = tokio::time::timeout(timeout, reply).await;
                reply.unwrap_or_else(|_| Err(TIMEOUT_MESSAGE.into()))
            }
            #[cfg(feature = "tls")]
            Route::Https { address, ca_bundle, shared_time: None } => {
                super::https::post(address, ca_bundle, request, timeout).await
            }
            #[cfg(not(feature = "tls"))]
            Route::Https { .. } => {
                let why = "HTTPS calls without the feature `tls` of simulator-kubernetes";
                return Err(CallFailure::NotModelled(why.to_owned()));
            }
        };
        let reply = reply.map_err(failed)?;
        if !reply.status().is_success() {
            let text: String =
                String::from_utf8_lossy(reply.body()).trim().chars().take(500).collect();
            return Err(failed(format!("the server answered {}: {text:?}", reply.status()).into()));
        }
        parse_reply(&review, &reply)
    }
}

fn parse_reply(sent: &Value, reply: &Response<Bytes>) -> WebhookAnswer {
    let mut received: Value = serde_json::from_slice(reply.body()).map_err(|it| {
        CallFailure::Transport(format!("couldn't get version/kind; json parse error: {it}"))
    })?;
    match find_response_problem(sent, &received) {
        Some(why) => Err(CallFailure::InvalidResponse(why)),
        None => Ok(received["response"].take()),
    }
}

fn find_response_problem(sent: &Value, received: &Value) -> Option<String> {
    let response = &received["response"];
    let gvk = |it: &Value| format!("{}, Kind={}", it.text("/apiVersion"), it.text("/kind"));
    let (expected_uid, uid) = (sent.text("/request/uid"), response.text("/uid"));
    let has_patch = !response.text("/patch").is_empty();
    if !response.is_object() {
        Some("webhook response was absent".to_owned())
    } else if has_patch && decode_base64(&response["patch"]).is_none() {
        Some("response.patch is not base64".to_owned())
    } else if sent.text("/apiVersion").ends_with("/v1beta1") {
        // kube-apiserver checks nothing else in this version.
        None
    } else if uid != expected_uid {
        Some(format!("expected response.uid={expected_uid:?}, got {uid:?}"))
    } else if gvk(received) != gvk(sent) {
        Some(format!("expected webhook response of {}, got {}", gvk(sent), gvk(received)))
    } else if has_patch && response["patchType"] != "JSONPatch" {
        Some("webhook returned response.patch but not response.patchType".to_owned())
    } else {
        None
    }
}
