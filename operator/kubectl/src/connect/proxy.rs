//! Selects the proxy through which to reach the API server. Follows the same rules as kubectl, which takes them from
//! the Go package `golang.org/x/net/http/httpproxy`.

use std::net::IpAddr;

/// A proxy URL that the Kubernetes client cannot use. The message omits the URL, which may contain a password.
#[derive(Debug, thiserror::Error)]
#[error(
    "the proxy URL is invalid. Check HTTPS_PROXY, HTTP_PROXY and the kubeconfig's proxy-url. \
     Start the URL with http://, https:// or socks5://, and percent-encode any password"
)]
pub(super) struct InvalidProxy;

/// Returns the proxy URL for a server according to `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`, or `None` for no proxy.
pub(super) fn proxy_from_env(
    scheme: &str,
    host: &str,
    port: Option<u16>,
    read_env_var: impl Fn(&str) -> Option<String>,
) -> Option<String> {
    let read = |name: &str| {
        let non_empty = |name: &str| read_env_var(name).filter(|value| !value.is_empty());
        non_empty(name).or_else(|| non_empty(&name.to_lowercase()))
    };
    let (proxy, default_port) = match scheme {
        "https" => (read("HTTPS_PROXY")?, 443),
        "http" => (read("HTTP_PROXY")?, 80),
        _ => return None,
    };
    let host = host.trim_matches(['[', ']']).to_lowercase();
    let is_loopback = host == "localhost" || parse_ip(&host).is_some_and(|ip| ip.is_loopback());
    let no_proxy = read("NO_PROXY").unwrap_or_default().to_lowercase();
    let port = port.unwrap_or(default_port);
    let is_excluded =
        no_proxy.split(',').any(|entry| is_host_excluded_from_proxy_by(entry.trim(), &host, port));
    (!is_loopback && !is_excluded).then_some(proxy)
}

/// Rewrites a proxy URL so that the `kube` crate interprets it in the same way as kubectl.
pub(super) fn normalize_proxy_url(proxy: &str) -> Result<String, InvalidProxy> {
    let (scheme, rest) = proxy.split_once("://").unwrap_or(("http", proxy));
    let (scheme, default_port) = match scheme.to_lowercase().as_str() {
        "http" => ("http", 80),
        "https" => ("https", 443),
        "socks5" | "socks5h" => ("socks5", 1080),
        _ => return Err(InvalidProxy),
    };
    let authority = rest.split('/').next().unwrap_or_default();
    // Go ends the credentials at the last `@`, and kube at the first.
    let (credentials, address) = match authority.rsplit_once('@') {
        Some((user, address)) => {
            let empty_password = if user.contains(':') { "" } else { ":" };
            (format!("{}{empty_password}@", user.replace('@', "%40")), address)
        }
        None => (String::new(), authority),
    };
    let (host, port) = split_host_and_port(address);
    let port = port.map_or(Ok(default_port), str::parse::<u16>).map_err(|_| InvalidProxy)?;
    Ok(format!("{scheme}://{credentials}{host}:{port}"))
}

fn is_host_excluded_from_proxy_by(entry: &str, host: &str, port: u16) -> bool {
    if entry == "*" {
        return true;
    }
    let ip = parse_ip(host);
    if let Some((network, bits)) = entry.split_once('/') {
        let range = parse_ip(network).zip(bits.parse().ok());
        return ip.zip(range).is_some_and(|(ip, (network, bits))| is_in_subnet(ip, network, bits));
    }
    let (name, only_port) = split_host_and_port(entry);
    if name.is_empty() || only_port.is_some_and(|only| only.parse() != Ok(port)) {
        return false;
    }
    if ip.is_some() {
        return parse_ip(name.trim_matches(['[', ']'])) == ip;
    }
    match name.strip_prefix("*.").or_else(|| name.strip_prefix('.')) {
        Some(parent) => host.ends_with(&format!(".{parent}")),
        None => host == name || host.ends_with(&format!(".{name}")),
    }
}

/// Splits `host:port` and `[address]:port`. An IPv6 address without brackets has no port.
fn split_host_and_port(address: &str) -> (&str, Option<&str>) {
    match address.rsplit_once(':') {
        Some((host, port)) if host.ends_with(']') || !host.contains(':') => {
            (host, Some(port).filter(|port| !port.is_empty()))
        }
        _ => (address, None),
    }
}

fn parse_ip(text: &str) -> Option<IpAddr> {
    text.parse().ok().map(|ip: IpAddr| ip.to_canonical())
}

fn is_in_subnet(ip: IpAddr, network: IpAddr, bits: u32) -> bool {
    let (width, equal_bits) = match (ip, network) {
        (IpAddr::V4(a), IpAddr::V4(b)) => (32, (a.to_bits() ^ b.to_bits()).leading_zeros()),
        (IpAddr::V6(a), IpAddr::V6(b)) => (128, (a.to_bits() ^ b.to_bits()).leading_zeros()),
        _ => return false,
    };
    bits <= width && equal_bits >= bits
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select_proxy(scheme: &str, host: &str, variables: &[(&str, &str)]) -> Option<String> {
        proxy_from_env(scheme, host, Some(6443), |name| {
            variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn only_the_variable_for_the_scheme_is_read() {
        assert_eq!(select_proxy("https", "api", &[("ALL_PROXY", "a"), ("HTTP_PROXY", "b")]), None);
        assert_eq!(select_proxy("http", "api", &[("HTTPS_PROXY", "a")]), None);
        let both = [("HTTPS_PROXY", "a"), ("https_proxy", "b")];
        assert_eq!(select_proxy("https", "api", &both).as_deref(), Some("a"));
        let empty = [("HTTPS_PROXY", ""), ("https_proxy", "b")];
        assert_eq!(select_proxy("https", "api", &empty).as_deref(), Some("b"));
    }

    #[test]
    fn loopback_is_never_proxied() {
        for host in ["localhost", "127.0.0.1", "127.8.0.2", "[::1]", "[::ffff:127.0.0.1]"] {
            assert_eq!(select_proxy("https", host, &[("HTTPS_PROXY", "proxy")]), None, "{host}");
        }
    }

    #[test]
    fn no_proxy_matches_as_in_go() {
        for (no_proxy, host, is_direct) in [
            ("a, *", "192.0.2.1", true),
            (",", "api.example.org", false),
            ("example.org", "example.org", true),
            ("EXAMPLE.org", "api.example.org", true),
            ("example.org", "badexample.org", false),
            (".example.org", "example.org", false),
            ("*.example.org", "api.example.org", true),
            ("example.org:6443", "api.example.org", true),
            ("example.org:443", "api.example.org", false),
            ("192.0.2.1:6443", "192.0.2.1", true),
            ("2.1", "192.0.2.1", false),
            ("192.0.2.0/25", "192.0.2.127", true),
            ("192.0.2.0/25", "192.0.2.128", false),
            ("0.0.0.0/0", "[2001:db8::1]", false),
            ("2001:db8::/32", "[2001:db8::1]", true),
            ("2001:db8::1", "[2001:db8::1]", true),
            ("[2001:db8::1]:6443", "[2001:db8::1]", true),
        ] {
            let proxy =
                select_proxy("https", host, &[("HTTPS_PROXY", "proxy"), ("no_proxy", no_proxy)]);
            assert_eq!(proxy.is_none(), is_direct, "{no_proxy} for {host}");
        }
    }

    #[test]
    fn proxy_urls_keep_their_credentials() {
        for (typed, expected) in [
            ("proxy:3128", "http://proxy:3128"),
            ("http://user:p@ss@proxy/", "http://user:p%40ss@proxy:80"),
            ("https://token@[::1]", "https://token:@[::1]:443"),
            ("socks5h://proxy", "socks5://proxy:1080"),
        ] {
            assert_eq!(normalize_proxy_url(typed).unwrap(), expected);
        }
        assert!(normalize_proxy_url("ftp://proxy").is_err());
        assert!(normalize_proxy_url("http://user:pass/word@proxy").is_err());
    }
}
