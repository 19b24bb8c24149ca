//! Parses and validates peer and client URLs and `--initial-cluster` values as etcd does.
//!
//! Invariants: a [`Url`] has a scheme, a host and a port; URL lists are sorted.

use std::{collections::BTreeMap, fmt};

/// A validated etcd peer or client URL of the form `scheme://host:port`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Url {
    text: String,
    host: String,
    port: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct InvalidUrl(String);

impl Url {
    /// Parses one URL.
    ///
    /// # Errors
    /// Fails if the scheme is not `http` or `https`, the port is missing, or the URL has a path.
    pub(crate) fn parse(text: &str) -> Result<Self, InvalidUrl> {
        let text = text.trim();
        let rest = match text.split_once("://") {
            Some(("http" | "https", rest)) => rest,
            Some(("unix" | "unixs", _)) => {
                return Err(InvalidUrl(format!(
                    "not modelled: the simulator does not support Unix socket URLs such as {text}"
                )));
            }
            _ => {
                let why = format!("URL scheme must be http, https, unix, or unixs: {text}");
                return Err(InvalidUrl(why));
            }
        };
        if rest.contains('/') {
            return Err(InvalidUrl(format!("URL must not contain a path: {text}")));
        }
        let malformed =
            || InvalidUrl(format!(r#"URL address does not have the form "host:port": {text}"#));
        let (host, port) = rest.rsplit_once(':').ok_or_else(malformed)?;
        let port = port.parse().map_err(|_| malformed())?;
        let host = host.trim_matches(['[', ']']).to_owned();
        Ok(Self { text: text.to_owned(), host, port })
    }

    #[must_use]
    pub(crate) fn is_secure(&self) -> bool {
        self.text.starts_with("https")
    }

    /// Parses a comma-separated list of URLs and sorts it.
    ///
    /// # Errors
    /// Fails if the list is empty or any URL is invalid.
    pub(crate) fn parse_list(text: &str) -> Result<Vec<Self>, InvalidUrl> {
        let parts: Vec<&str> = text.split(',').collect();
        Self::parse_all(&parts)
    }

    /// Parses several URLs and sorts them.
    ///
    /// # Errors
    /// Fails if the list is empty or any URL is invalid.
    pub(crate) fn parse_all<S: AsRef<str>>(texts: &[S]) -> Result<Vec<Self>, InvalidUrl> {
        if texts.is_empty() {
            return Err(InvalidUrl("no valid URLs given".to_owned()));
        }
        let mut urls =
            texts.iter().map(|text| Self::parse(text.as_ref())).collect::<Result<Vec<_>, _>>()?;
        urls.sort();
        Ok(urls)
    }

    #[must_use]
    pub(crate) fn scheme(&self) -> &str {
        if self.is_secure() { "https" } else { "http" }
    }

    /// Returns the host name or IP address, without IPv6 brackets.
    #[must_use]
    pub(crate) fn host(&self) -> &str {
        &self.host
    }

    #[must_use]
    pub(crate) fn port(&self) -> u16 {
        self.port
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[must_use]
pub(crate) fn urls_to_strings(urls: &[Url]) -> Vec<String> {
    urls.iter().map(Url::to_string).collect()
}

/// Parses an `--initial-cluster` value (`name=url,name=url`). A name may appear more than once.
///
/// # Errors
/// Fails if a name is empty or a URL is invalid.
pub(crate) fn parse_initial_cluster(text: &str) -> Result<BTreeMap<String, Vec<Url>>, InvalidUrl> {
    let mut members: BTreeMap<String, Vec<Url>> = BTreeMap::new();
    for pair in text.split(',').map(str::trim).filter(|pair| !pair.is_empty()) {
        // An entry without `=` is treated as a name with an empty URL.
        let (name, url) = pair.split_once('=').unwrap_or((pair, ""));
        if name.is_empty() {
            return Err(InvalidUrl(format!("empty name given for {pair:?}")));
        }
        let urls = members.entry(name.to_owned()).or_default();
        urls.push(Url::parse(url)?);
        urls.sort();
    }
    Ok(members)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_without_port_scheme_or_with_a_path_is_refused() {
        for wrong in ["http://a", "a:2380", "ftp://a:1", "http://a:1/x", "http://a:b", ""] {
            assert!(Url::parse(wrong).is_err(), "invalid URL {wrong} was accepted");
        }
    }

    #[test]
    fn an_initial_cluster_groups_urls_by_name() {
        let members = parse_initial_cluster("a=http://a:2,b=http://b:1,a=http://a:1")
            .expect("a valid initial cluster");
        assert_eq!(urls_to_strings(&members["a"]), ["http://a:1", "http://a:2"]);
        assert_eq!(members.len(), 2);
    }
}
