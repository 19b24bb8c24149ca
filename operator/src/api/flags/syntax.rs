//! The syntax of the flags `cors` and `auth-token`. etcd exits at start-up on a value that it cannot parse.

use std::collections::BTreeMap;

const JWT_SIGN_METHODS: [&str; 13] = [
    "ES256", "ES384", "ES512", "EdDSA", "HS256", "HS384", "HS512", "PS256", "PS384", "PS512",
    "RS256", "RS384", "RS512",
];

/// Whether `value` is `*` alone, or a list of URLs that `NewURLs` in etcd's `client/pkg/types` accepts.
pub(super) fn is_valid_cors_flag(value: &str) -> bool {
    value == "*" || value.split(',').map(str::trim).all(is_valid_cors_origin)
}

fn is_valid_cors_origin(url: &str) -> bool {
    let Some((scheme, rest)) = url.split_once("://") else { return false };
    let has_port = url.parse::<http::Uri>().is_ok_and(|it| it.port().is_some());
    let has_path = rest.split(['?', '#']).next().is_some_and(|it| it.contains('/'));
    match scheme.to_lowercase().as_str() {
        "http" | "https" => has_port && !has_path,
        "unix" | "unixs" => has_port,
        _ => false,
    }
}

/// Whether `value` is valid for etcd's `auth-token` flag (`NewTokenProvider` in `server/auth`). Key files are not read.
pub(super) fn is_valid_auth_token_flag(value: &str) -> bool {
    let mut parts = value.split(',');
    let kind = parts.next();
    let mut options = BTreeMap::new();
    for part in parts {
        let pair = part.split_once('=').filter(|(_, value)| !value.contains('='));
        let Some((name, value)) = pair else { return false };
        if options.insert(name, value).is_some() {
            return false;
        }
    }
    let option = |name: &str| options.get(name).copied().filter(|it| !it.is_empty());
    match kind {
        Some("simple") => true,
        Some("jwt") => option("sign-method").is_some_and(|method| {
            // HMAC has no public key.
            let can_verify = !method.starts_with("HS") && option("pub-key").is_some();
            JWT_SIGN_METHODS.contains(&method)
                && (can_verify || option("priv-key").is_some())
                && option("ttl").is_none_or(is_go_duration)
        }),
        _ => false,
    }
}

/// Whether `text` has the syntax of Go's `time.ParseDuration`, such as `1h30m`.
fn is_go_duration(text: &str) -> bool {
    const GO_DURATION_UNITS: [&str; 8] = ["ns", "us", "\u{b5}s", "\u{3bc}s", "ms", "s", "m", "h"];
    let text = text.strip_prefix(['+', '-']).unwrap_or(text);
    let is_numeric = |it: char| it.is_ascii_digit() || it == '.';
    let mut numbers = text.split(|it| !is_numeric(it)).filter(|it| !it.is_empty());
    let mut units = text.split(is_numeric).filter(|it| !it.is_empty());
    text == "0"
        || (text.starts_with(is_numeric)
            && !text.ends_with(is_numeric)
            && numbers.all(|it| it.parse::<f64>().is_ok())
            && units.all(|it| GO_DURATION_UNITS.contains(&it)))
}
