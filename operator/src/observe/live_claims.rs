//! Reads a running member's PVC from the API server if the cache suggests that it was deleted.
//!
//! After an API server outage, the pod watch can recover seconds before the PVC watch. A new member would then seem to
//! run without its PVC, which raises an alert and starts a replacement.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Api, Client, ResourceExt};

use super::{Observed, views};
use crate::cluster::identity::{CLUSTER_UID_LABEL, ClusterIdentity};

/// Replaces each possibly stale PVC in `observed` with the live one. Makes no request in a healthy cluster.
pub(super) async fn refresh_possibly_stale_pvcs(
    kube: &Client,
    identity: &ClusterIdentity,
    observed: &mut Observed,
) {
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(kube.clone(), &identity.namespace);
    let ordinals = observed.pods.keys().copied();
    let stale: Vec<u32> =
        ordinals.filter(|it| is_pvc_possibly_stale(identity, observed, *it)).collect();
    for ordinal in stale {
        // A PVC without the label never reaches the cache. The executor labels it when it finds that.
        if let Ok(Some(live)) = claims.get_opt(&identity.pvc_name(ordinal)).await
            && live.labels().get(CLUSTER_UID_LABEL) == Some(&identity.uid)
        {
            observed.claims.insert(ordinal, views::claim_view(&live, identity));
        }
    }
}

/// Whether the pod runs, but the cached PVC is not evidently the one that it has mounted.
fn is_pvc_possibly_stale(identity: &ClusterIdentity, observed: &Observed, ordinal: u32) -> bool {
    let name = identity.member_name(ordinal);
    let member = observed.status.members.iter().find(|it| it.name == name);
    let is_plausible = observed.claims.get(&ordinal).is_some_and(|claim| {
        let recorded = member.and_then(|it| it.volume.as_ref());
        claim.has_persistent_volume() && recorded.map_or(!claim.terminating, |it| *it == claim.uid)
    });
    let is_running = observed.pods.get(&ordinal).is_some_and(|it| it.is_running_and_not_deleted());
    member.is_some() && is_running && !is_plausible
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http::{Request, Response};
    use kube::client::Body;
    use serde_json::json;

    use super::*;
    use crate::{
        api::MemberStatus,
        observe::{ClaimView, PodView},
    };

    /// Returns the UID of the PVC that is observed for a running member, while the API server has the PVC `live`.
    async fn observed_uid(
        cached: Option<ClaimView>,
        recorded: Option<&str>,
        label: &str,
    ) -> Option<String> {
        let live = json!({"metadata": {"uid": "live", "labels": {CLUSTER_UID_LABEL: label}}});
        let server = tower::service_fn(move |_: Request<Body>| {
            std::future::ready(Ok::<_, Infallible>(Response::new(Body::from(
                live.to_string().into_bytes(),
            ))))
        });
        let mut observed = Observed::default();
        observed.pods.insert(0, PodView { running: true, ..PodView::default() });
        observed.claims.extend(cached.map(|it| (0, it)));
        let (name, volume) = ("demo-0".to_owned(), recorded.map(str::to_owned));
        observed.status.members.push(MemberStatus { name, volume, ..MemberStatus::default() });
        refresh_possibly_stale_pvcs(
            &Client::new(server, "n"),
            &ClusterIdentity::example(),
            &mut observed,
        )
        .await;
        observed.claims.remove(&0).map(|it| it.uid)
    }

    #[tokio::test]
    async fn only_a_possibly_stale_pvc_is_read_from_the_api_server() {
        let cached = |bound, terminating| {
            Some(ClaimView { uid: "cached".into(), bound, terminating, ..ClaimView::default() })
        };
        for (cached, recorded, expected) in [
            (None, None, "live"),
            (cached(false, false), None, "live"),
            (cached(true, true), None, "live"),
            (cached(true, false), Some("live"), "live"),
            (cached(true, false), None, "cached"),
            (cached(true, true), Some("cached"), "cached"),
        ] {
            let uid = observed_uid(cached.clone(), recorded, "u").await;
            assert_eq!(uid.as_deref(), Some(expected), "{cached:?} {recorded:?}");
        }
        assert_eq!(observed_uid(None, None, "another cluster").await, None);
    }
}
