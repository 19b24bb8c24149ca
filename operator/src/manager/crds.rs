//! Installs and upgrades the operator's CRDs ([`crate::api`]), and reports those that are missing or outdated.
//!
//! Invariants: only an older CRD is replaced, so two releases running side by side do not overwrite each other. A CRD
//! is never deleted, because Kubernetes would delete every EtcdCluster and its members with it.

use std::time::Duration;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{Patch, PatchParams},
};
use tokio::time::sleep;
use tracing::{info, warn};

use crate::{
    api,
    api::{EtcdCluster, crd_schema_revision},
    error::error_chain_to_string,
    metrics::{CrdProblem, Metrics},
    resources::FIELD_MANAGER,
};

const DELETED_CRD_WARNING: &str = "If it was deleted, Kubernetes also deleted all resources of \
    that kind, and you must recreate those that you need. A cluster's volumes are kept if its \
    retentionPolicy is Retain";

/// Interval between CRD checks. It is short because, while a CRD is outdated, the API server prunes the newer fields
/// from every object that is written.
const CRD_CHECK_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CrdInstallOutcome {
    /// The CRD was missing or outdated, and has been installed.
    Now,
    /// The installed CRD is from this release or a later one.
    Already,
    /// The operator may not write the CRD, so an administrator must install it.
    NotAllowed,
}

/// The state of an installed CRD, relative to this operator's release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CrdState {
    Missing,
    Older,
    Current,
    /// The CRD exists, but the operator lacks permission to read it, and so cannot tell whether it is up to date.
    Unknown,
}

/// Periodically checks the operator's CRDs, and reinstalls or reports those that are missing or outdated.
pub struct CrdMonitor {
    names: [String; 3],
    may_install: bool,
    has_checked: bool,
    /// The last warning that was logged, to avoid repeating it.
    last_warning: Option<String>,
}

impl CrdMonitor {
    /// Creates a monitor. With `may_install`, it also installs the CRDs, if RBAC allows that.
    #[must_use]
    pub fn new(may_install: bool) -> Self {
        let names = api::crds().map(|crd| crd.name_any());
        Self { names, may_install, has_checked: false, last_warning: None }
    }

    /// Checks the CRDs for as long as the operator runs, because they can be deleted or downgraded at any time.
    pub async fn run(mut self, kube: Client, metrics: Metrics) {
        loop {
            sleep(CRD_CHECK_INTERVAL).await;
            self.check_crds(&kube, &metrics).await;
        }
    }

    /// Checks that the CRDs exist and are up to date. Problems that it cannot fix are reported in the log, the
    /// readiness probe and a metric.
    pub async fn check_crds(&mut self, kube: &Client, metrics: &Metrics) {
        let (mut first_problem, mut unknown) = (None, None);
        for name in &self.names {
            let found = match read_crd_state(kube, name).await {
                Ok(found) => found,
                Err(error) => {
                    let why = error_chain_to_string(&error);
                    unknown =
                        Some(format!("failed to read the CustomResourceDefinition {name}: {why}"));
                    continue;
                }
            };
            let remaining = match found {
                CrdState::Unknown => continue,
                CrdState::Current => None,
                CrdState::Missing | CrdState::Older => {
                    self.install_crd_or_return_problem(kube, name, found).await
                }
            };
            metrics.set_crd_up_to_date(name, remaining.is_none());
            first_problem = first_problem.or(remaining);
        }
        let why = first_problem.as_ref().map(|it: &CrdProblem| it.why.clone()).or(unknown);
        if let Some(why) = why.as_ref().filter(|why| self.last_warning.as_ref() != Some(*why)) {
            warn!("{why}");
        }
        self.last_warning = why;
        self.has_checked = true;
        metrics.set_crd_problem(first_problem);
    }

    /// Tries to install a missing or outdated CRD. Returns the problem if the CRD is still missing or outdated.
    async fn install_crd_or_return_problem(
        &self,
        kube: &Client,
        name: &str,
        found: CrdState,
    ) -> Option<CrdProblem> {
        let problem = match found {
            CrdState::Missing if self.has_checked => {
                format!("the CustomResourceDefinition {name} is missing. {DELETED_CRD_WARNING}")
            }
            CrdState::Missing => format!("the CustomResourceDefinition {name} was not found"),
            _ => format!(
                "the CustomResourceDefinition {name} is older than this operator. An outdated CRD \
                 makes the API server drop newer fields on every write"
            ),
        };
        let desired = api::crds().into_iter().find(|crd| crd.name_any() == name);
        let done = match desired.filter(|_| self.may_install) {
            Some(desired) => install_crd(kube, desired).await,
            None => Ok(CrdInstallOutcome::NotAllowed),
        };
        let why = match done {
            Ok(CrdInstallOutcome::Already) => return None,
            Ok(CrdInstallOutcome::Now) => {
                match found {
                    CrdState::Missing if self.has_checked => info!(
                        "installed the missing CustomResourceDefinition {name}. \
                         {DELETED_CRD_WARNING}"
                    ),
                    CrdState::Missing => {
                        info!("installed the missing CustomResourceDefinition {name}");
                    }
                    _ => info!(
                        "upgraded the CustomResourceDefinition {name}. The API server may have \
                         dropped fields that the old CRD lacked, so apply your manifests again"
                    ),
                }
                return None;
            }
            Ok(CrdInstallOutcome::NotAllowed) => format!(
                "{problem}. An administrator has to install this release's CRD: `operator crd | \
                 kubectl apply --server-side --force-conflicts -f -`"
            ),
            Err(error) => format!(
                "{problem}. The operator failed to install the CRD, and will keep trying. \
                 Cause: {}",
                error_chain_to_string(&error)
            ),
        };
        Some(CrdProblem { why, is_missing: found == CrdState::Missing })
    }
}

async fn read_crd_state(kube: &Client, name: &str) -> Result<CrdState, kube::Error> {
    let crds: Api<CustomResourceDefinition> = Api::all(kube.clone());
    match crds.get_metadata_opt(name).await {
        Ok(None) => Ok(CrdState::Missing),
        Ok(Some(live)) if crd_schema_revision(&live) < api::CRD_REVISION => Ok(CrdState::Older),
        Ok(Some(_)) => Ok(CrdState::Current),
        Err(kube::Error::Api(answer)) if answer.code == 403 => {
            crd_state_from_discovery(kube, name).await
        }
        Err(error) => Err(error),
    }
}

/// Checks through API discovery whether a CRD exists. Unlike reading the CRD, discovery needs no permissions.
async fn crd_state_from_discovery(kube: &Client, name: &str) -> Result<CrdState, kube::Error> {
    let version = EtcdCluster::api_version(&());
    let resources = match kube.list_api_group_resources(&version).await {
        Ok(list) => list.resources,
        Err(kube::Error::Api(answer)) if answer.code == 404 => Vec::new(),
        Err(error) => return Err(error),
    };
    let plural = name.split('.').next().unwrap_or_default();
    let is_there = resources.iter().any(|it| it.name == plural);
    Ok(if is_there { CrdState::Unknown } else { CrdState::Missing })
}

async fn install_crd(
    kube: &Client,
    desired: CustomResourceDefinition,
) -> Result<CrdInstallOutcome, kube::Error> {
    let name = desired.name_any();
    let crds: Api<CustomResourceDefinition> = Api::all(kube.clone());
    let live = match crds.get_opt(&name).await {
        Ok(live) => live,
        Err(error) => return install_outcome_from_error(error),
    };
    if live.is_some_and(|live| crd_schema_revision(&live) >= crd_schema_revision(&desired)) {
        return Ok(CrdInstallOutcome::Already);
    }
    let params = PatchParams::apply(FIELD_MANAGER).force();
    match crds.patch(&name, &params, &Patch::Apply(&desired)).await {
        Ok(_) => Ok(CrdInstallOutcome::Now),
        Err(error) => install_outcome_from_error(error),
    }
}

fn install_outcome_from_error(error: kube::Error) -> Result<CrdInstallOutcome, kube::Error> {
    match error {
        kube::Error::Api(answer) if answer.code == 403 => Ok(CrdInstallOutcome::NotAllowed),
        other => Err(other),
    }
}

#[cfg(test)]
mod tests {
    use std::{
        convert::Infallible,
        sync::{Arc, Mutex},
    };

    use http::{Method, Request, Response, StatusCode};
    use kube::client::Body;
    use serde_json::json;

    use super::*;

    /// Returns a client for a mock API server whose CRDs have `revision`, or are missing for `None`. Writes are
    /// forbidden unless `may_write` is set.
    fn mock_api_server(revision: Arc<Mutex<Option<u32>>>, may_write: bool) -> Client {
        let server = tower::service_fn(move |request: Request<Body>| {
            let is_write = *request.method() != Method::GET;
            let mut revision = revision.lock().expect("the lock is not poisoned");
            if is_write && may_write {
                *revision = Some(api::CRD_REVISION);
            }
            let name = request.uri().path().rsplit('/').next().unwrap_or_default();
            let code = match *revision {
                _ if is_write && !may_write => StatusCode::FORBIDDEN,
                None => StatusCode::NOT_FOUND,
                Some(_) => StatusCode::OK,
            };
            let annotations =
                json!({api::CRD_REVISION_ANNOTATION: revision.unwrap_or(0).to_string()});
            let reason = if code == StatusCode::NOT_FOUND { "NotFound" } else { "Forbidden" };
            let object = if code == StatusCode::OK {
                let mut crd = json!(api::cluster_crd());
                crd["metadata"] = json!({"name": name, "annotations": annotations});
                crd
            } else {
                json!({"kind": "Status", "status": "Failure", "message": "no", "reason": reason, "code": code.as_u16()})
            };
            let mut answer = Response::new(Body::from(object.to_string().into_bytes()));
            *answer.status_mut() = code;
            async move { Ok::<_, Infallible>(answer) }
        });
        Client::new(server, "n")
    }

    #[tokio::test]
    async fn a_deleted_or_downgraded_crd_is_repaired_or_reported() {
        let live = Arc::new(Mutex::new(Some(api::CRD_REVISION)));
        let (metrics, mut monitor) = (Metrics::default(), CrdMonitor::new(true));
        let kube = mock_api_server(Arc::clone(&live), false);
        for (revision, missing, metric) in [
            (Some(api::CRD_REVISION), None, 1),
            (Some(api::CRD_REVISION - 1), Some(false), 0),
            (None, Some(true), 0),
            (Some(api::CRD_REVISION + 1), None, 1),
        ] {
            *live.lock().expect("the lock is not poisoned") = revision;
            monitor.check_crds(&kube, &metrics).await;
            assert_eq!(metrics.crd_problem().map(|it| it.is_missing), missing, "{revision:?}");
            let series = metrics.encode_text().expect("text");
            let line =
                format!("etcd_operator_crd_up_to_date{{crd=\"etcdusers.etcd.etcd.io\"}} {metric}");
            assert!(series.contains(&line), "{series}");
        }
        *live.lock().expect("the lock is not poisoned") = None;
        let kube = mock_api_server(Arc::clone(&live), true);
        monitor.check_crds(&kube, &metrics).await;
        assert_eq!(metrics.crd_problem(), None);
        assert_eq!(*live.lock().expect("the lock is not poisoned"), Some(api::CRD_REVISION));
    }
}
