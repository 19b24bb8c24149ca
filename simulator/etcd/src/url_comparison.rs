//! Checks whether two URL lists are equal, as etcd does. The lists are first compared as text. If the text differs,
//! host names are resolved to addresses and the lists are compared again.
//!
//! A failed DNS lookup is retried every second until the caller's deadline.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{
    process::{LogLevel, ProcessEnvironment},
    urls::Url,
};

const DNS_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Checks that two URL lists resolve to the same addresses. The error text matches etcd's.
pub(super) async fn check_urls_equal(
    process: &ProcessEnvironment,
    one: &[String],
    other: &[String],
    deadline: Instant,
) -> Result<(), String> {
    if one.len() != other.len() {
        let (one, other) = (format_quoted_list(one), format_quoted_list(other));
        return Err(format!("len({one}) != len({other})"));
    }
    let (one, other) = (sorted_urls(one), sorted_urls(other));
    if one == other {
        return Ok(());
    }
    let one = sorted_urls(&resolve_url_hosts(process, &one, deadline).await?);
    let other = sorted_urls(&resolve_url_hosts(process, &other, deadline).await?);
    match one.iter().zip(&other).find(|(a, b)| a != b) {
        Some((a, b)) => Err(format!("resolved urls: {a:?} != {b:?}")),
        None => Ok(()),
    }
}

async fn resolve_url_hosts(
    process: &ProcessEnvironment,
    urls: &[String],
    deadline: Instant,
) -> Result<Vec<String>, String> {
    let mut resolved = Vec::new();
    for text in urls {
        let url = Url::parse(text).map_err(|error| error.to_string())?;
        resolved.push(resolve_url_host(process, &url, deadline).await?);
    }
    Ok(resolved)
}

async fn resolve_url_host(
    process: &ProcessEnvironment,
    url: &Url,
    deadline: Instant,
) -> Result<String, String> {
    // etcd does not resolve `localhost`.
    if url.host() == "localhost" {
        return Ok(url.to_string());
    }
    let mut waits = false;
    loop {
        if let Some(ip) = process.resolve_to_first_ip(url.host()) {
            return Ok(format!("{}://{ip}:{}", url.scheme(), url.port()));
        }
        let host = format!("{}:{}", url.host(), url.port());
        process.log(LogLevel::Warn, "failed to resolve URL Host", &[("host", &host)]);
        if !waits {
            process.trace(format_args!("waits for {} to resolve in DNS", url.host()));
            waits = true;
        }
        if Instant::now() >= deadline {
            let (text, host) = (url.to_string(), url.host());
            return Err(format!("failed to resolve {text:?} (lookup {host}: no such host)"));
        }
        sleep(DNS_RETRY_INTERVAL.min(deadline - Instant::now())).await;
    }
}

fn sorted_urls(urls: &[String]) -> Vec<String> {
    let mut urls = urls.to_vec();
    urls.sort();
    urls
}

fn format_quoted_list(urls: &[String]) -> String {
    let quoted: Vec<String> = urls.iter().map(|url| format!("{url:?}")).collect();
    format!("[{}]", quoted.join(" "))
}
