//! Issues and verifies ServiceAccount tokens.
//!
//! A token is a JWT with Kubernetes' claims. Its signature is an HMAC, because an RSA key would take too long to
//! generate. Tokens are not stored, and draw no random numbers.

use std::collections::BTreeSet;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use hmac::{Hmac, KeyInit, Mac};
use jiff::Timestamp;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{
    ApiServer, Resource,
    resource::{NODES, PODS, SECRETS, SERVICE_ACCOUNTS},
    user::{SERVICE_ACCOUNT_PREFIX, User},
};
use crate::object::Meta;

/// The issuer of all tokens, and the audience that the API server accepts.
pub(super) const API_AUDIENCE: &str = "https://kubernetes.default.svc";
/// The kinds that a token can be bound to. The singular of each is the name of its claim.
pub(super) static BINDABLE_RESOURCES: [&Resource; 3] = [&PODS, &SECRETS, &NODES];
/// Names the algorithm of real tokens, because clients that only read the claims reject others.
const JWT_HEADER: &str = r#"{"alg":"RS256","kid":"simulator"}"#;
/// How long a token outlasts its expiry, or the deletion timestamp of its objects.
const LEEWAY_SECONDS: i64 = 60;

#[derive(Debug, thiserror::Error)]
pub(super) enum TokenError {
    #[error("invalid bearer token")]
    NotFromSimulator,
    /// The token is damaged, or from another run.
    #[error("invalid bearer token")]
    WrongSignature,
    #[error("[invalid bearer token, service account token has expired]")]
    Expired,
    #[error("[invalid bearer token, service account token has been invalidated]")]
    ObjectDeleted,
    #[error(
        "[invalid bearer token, token audiences {own} is invalid for the target audiences {accepted}]"
    )]
    WrongAudience { own: Value, accepted: Value },
}

pub(super) struct VerifiedToken {
    pub(super) user: User,
    /// The accepted audiences that the token has.
    pub(super) audiences: Vec<Value>,
}

impl ApiServer {
    pub(super) fn issue_token(
        &self,
        account: &Value,
        bound_object: Option<&Value>,
        audiences: &Value,
        (issued, expires): (Timestamp, Timestamp),
    ) -> String {
        let reference = |object: &Value| json!({"name": object.name(), "uid": object.uid()});
        let mut objects =
            json!({"namespace": account.namespace(), "serviceaccount": reference(account)});
        if let Some(object) = bound_object {
            objects[object.text("/kind").to_lowercase()] = reference(object);
            if let Some(name) = object["spec"]["nodeName"].as_str() {
                let node = self.store.get(&NODES.id, "", name);
                objects["node"] = node.map_or_else(|| json!({"name": name}), |it| reference(it));
            }
        }
        let mut claims = json!({
            "iss": API_AUDIENCE, "aud": audiences, "kubernetes.io": objects,
            "sub": format!("{SERVICE_ACCOUNT_PREFIX}{}:{}", account.namespace(), account.name()),
            "iat": issued.as_second(), "nbf": issued.as_second(), "exp": expires.as_second(),
        });
        claims["jti"] = URL_SAFE_NO_PAD.encode(&Sha256::digest(claims.to_string())[..16]).into();
        let signed =
            [JWT_HEADER, &claims.to_string()].map(|it| URL_SAFE_NO_PAD.encode(it)).join(".");
        let signature = URL_SAFE_NO_PAD.encode(self.mac_of(&signed).finalize().into_bytes());
        format!("{signed}.{signature}")
    }

    /// Returns a token with which `account` can call the API server.
    pub(crate) fn issue_api_token(
        &self,
        account: &Value,
        period: (Timestamp, Timestamp),
    ) -> String {
        self.issue_token(account, None, &json!([API_AUDIENCE]), period)
    }

    pub(super) fn verify_token(
        &self,
        now: Timestamp,
        token: &str,
        accepted_audiences: &[Value],
    ) -> Result<VerifiedToken, TokenError> {
        if !token.starts_with(&URL_SAFE_NO_PAD.encode(JWT_HEADER)) {
            return Err(TokenError::NotFromSimulator);
        }
        let claims = self.signed_claims(token).ok_or(TokenError::WrongSignature)?;
        let own: BTreeSet<_> = claims.items("/aud").iter().map(Value::as_str).collect();
        let mut audiences = accepted_audiences.to_vec();
        audiences.retain(|it| own.contains(&it.as_str()));
        if audiences.is_empty() {
            let (own, accepted) = (claims["aud"].clone(), accepted_audiences.into());
            return Err(TokenError::WrongAudience { own, accepted });
        }
        let is_past = |second: i64| second + LEEWAY_SECONDS < now.as_second();
        if claims["exp"].as_i64().is_none_or(is_past) {
            return Err(TokenError::Expired);
        }
        let objects = &claims["kubernetes.io"];
        // A pod's token also names its node, but does not depend on it.
        let bound = BINDABLE_RESOURCES.into_iter().find(|it| objects.get(&*it.singular).is_some());
        for resource in bound.into_iter().chain([&SERVICE_ACCOUNTS]) {
            let Some(reference) = objects.get(&*resource.singular) else { continue };
            let namespace = if resource.namespaced { objects.text("/namespace") } else { "" };
            let live = self.store.get(&resource.id, namespace, reference.text("/name"));
            let live = live.filter(|it| it.uid() == reference.text("/uid"));
            if live.is_none_or(|it| it.deletion_time().is_some_and(|at| is_past(at.as_second()))) {
                return Err(TokenError::ObjectDeleted);
            }
        }
        let user = User::authenticated(claims.text("/sub"), Vec::new());
        Ok(VerifiedToken { user: User { claims, ..user }, audiences })
    }

    fn signed_claims(&self, token: &str) -> Option<Value> {
        let (signed, signature) = token.rsplit_once('.')?;
        self.mac_of(signed).verify_slice(&URL_SAFE_NO_PAD.decode(signature).ok()?).ok()?;
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(signed.split_once('.')?.1).ok()?).ok()
    }

    fn mac_of(&self, signed: &str) -> Hmac<Sha256> {
        let key = [self.seed, self.options.token_key].map(u64::to_le_bytes);
        let mac = Hmac::<Sha256>::new_from_slice(key.as_flattened());
        mac.expect("an HMAC key may have any length").chain_update(signed)
    }
}
