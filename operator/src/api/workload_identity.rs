//! Derives the token audiences for Google Workload Identity Federation from a provider name.

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GoogleTokenAudiences {
    pub(crate) of_token: String,
    /// The `audience` to send to Google's Security Token Service when exchanging the ServiceAccount token.
    pub(crate) of_exchange: String,
}

/// Returns the token audiences needed to authenticate to Google, or `None` if `provider` is malformed. `provider` is
/// the resource name or URL of a workload identity provider. It may also name a GKE cluster, because a GKE cluster acts
/// as a provider in its project's workload identity pool.
pub(crate) fn google_token_audiences(provider: &str) -> Option<GoogleTokenAudiences> {
    let provider = provider.trim();
    let name = &provider[provider.find("projects/")?..];
    let parts: Vec<&str> = name.split('/').collect();
    match parts[..] {
        [_, project, _, location, "clusters", cluster] => {
            let pool = format!("{project}.svc.id.goog");
            // The `selfLink` of a zonal cluster has `zones`, but the token's issuer always has `locations`.
            let name = format!("projects/{project}/locations/{location}/clusters/{cluster}");
            let cluster = format!("https://container.googleapis.com/v1/{name}");
            let of_exchange = format!("identitynamespace:{pool}:{cluster}");
            Some(GoogleTokenAudiences { of_token: pool, of_exchange })
        }
        [_, _, _, _, "workloadIdentityPools", _, "providers", _] => Some(GoogleTokenAudiences {
            of_token: format!("https://iam.googleapis.com/{name}"),
            of_exchange: format!("//iam.googleapis.com/{name}"),
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn providers_parse_with_or_without_the_api_host() {
        let own = "projects/12/locations/global/workloadIdentityPools/p/providers/k";
        for before in ["", "//iam.googleapis.com/", "https://iam.googleapis.com/"] {
            let found = google_token_audiences(&format!("{before}{own}\n")).expect("a provider");
            assert_eq!(found.of_token, format!("https://iam.googleapis.com/{own}"));
            assert_eq!(found.of_exchange, format!("//iam.googleapis.com/{own}"));
        }
        let gke = "projects/shop/locations/europe-west1/clusters/prod";
        let found = google_token_audiences(gke).expect("a cluster");
        assert_eq!(found.of_token, "shop.svc.id.goog");
        let cluster = format!("https://container.googleapis.com/v1/{gke}");
        assert_eq!(found.of_exchange, format!("identitynamespace:shop.svc.id.goog:{cluster}"));
        assert_eq!(google_token_audiences("projects/shop"), None);
    }

    #[test]
    fn the_self_link_of_a_zonal_cluster_names_its_issuer() {
        let link =
            "https://container.googleapis.com/v1/projects/shop/zones/europe-west1-b/clusters/prod";
        let name = "projects/shop/locations/europe-west1-b/clusters/prod";
        let audiences = |provider| google_token_audiences(provider).expect("a cluster");
        assert_eq!(audiences(link), audiences(name));
    }
}
