//! Recognizes the requests of a web page in the user's browser, which can reach a server on a loopback address.

use std::net::IpAddr;

use http::{HeaderMap, header, uri::Authority};

/// The names of the API server that no public DNS server can answer for.
const OWN_NAMES: [&str; 5] = [
    "localhost",
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
];

/// Whether a request has an `Origin`, as a browser sends to another site, or a foreign `Host`, as after DNS rebinding.
#[must_use]
pub fn may_come_from_web_page(headers: &HeaderMap) -> bool {
    let is_own = |authority: Authority| {
        let host = authority.host();
        host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || OWN_NAMES.iter().any(|it| host.eq_ignore_ascii_case(it))
    };
    let mut hosts = headers.get_all(header::HOST).iter();
    headers.contains_key(header::ORIGIN)
        || !hosts.all(|it| Authority::try_from(it.as_bytes()).is_ok_and(is_own))
}
