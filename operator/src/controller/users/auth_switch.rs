//! Orders turning etcd authentication on and off with the restarts that change the need for client certificates.

use std::collections::BTreeMap;

use tracing::{debug, info};

use super::{diff, read_auth_state};
use crate::{
    api::TlsMode,
    controller::{ReconcileFailed, reconcile_state::ReconcileRound},
    error::error_chain_to_string,
    etcd::AccessChange,
    memory::UserSyncOutcome,
    observe::{Observed, PodView},
    plan::effective_spec::{SpecSourceForNewPods, choose_effective_spec},
    resources::tls::config_checks_client_certs,
};

impl ReconcileRound<'_> {
    /// Whether the spec requires client certificates, and every member's pod already enforces them. The pods need not
    /// match the latest spec: while an unrelated spec edit is postponed, matching the StatefulSet is enough.
    pub(super) fn all_members_require_client_certs(&self, observed: &Observed) -> bool {
        let desired = self.desired;
        let all_run = |template: Option<&String>| {
            let mut pods = observed.pods.values();
            pods.all(|pod| pod.tls == Some(TlsMode::Required) && pod.template.as_ref() == template)
        };
        let all_run_applied = || {
            choose_effective_spec(desired, observed, self.context.backend.clock.now())
                == SpecSourceForNewPods::Applied
                && is_client_cert_auth_in_live_config(observed)
                && observed.stateful_set.as_ref().is_some_and(|set| all_run(set.template.as_ref()))
        };
        desired.requires_client_certificates()
            && (all_run(Some(&desired.template_hash)) || all_run_applied())
    }

    /// Disables etcd authentication if the operator enabled it for EtcdUsers, before members restart without requiring
    /// client certificates. Returns whether the members may restart now: `false` means that disabling failed.
    pub(super) async fn ensure_auth_disabled_before_restarts(
        &self,
        observed: &Observed,
        fingerprint: u64,
    ) -> Result<bool, ReconcileFailed> {
        let voters = observed.responding_voters();
        let voter = voters.iter().find(|(pod, _)| pod.tls == Some(TlsMode::Required));
        let is_due = (observed.is_config_missing() || is_client_cert_auth_in_live_config(observed))
            && observed.membership.members().is_some()
            && !observed.status.join.authentication
            && observed.external_members.urls.is_empty();
        let Some((pod, _)) = voter.filter(|_| is_due) else { return Ok(true) };
        if let Err(error) = self.disable_auth_if_enabled_by_operator(pod, observed).await? {
            let cluster = &self.desired.identity.name;
            debug!(cluster, error, "failed to disable etcd authentication, retrying");
            return Ok(false);
        }
        self.context.memory.record_user_sync(self.cluster, fingerprint, UserSyncOutcome::Settled);
        Ok(true)
    }

    /// Connects to the member in `pod` and disables etcd authentication, but only if the operator was the one that
    /// enabled it. `Ok(Err(reason))` means that the caller must retry later.
    async fn disable_auth_if_enabled_by_operator(
        &self,
        pod: &PodView,
        observed: &Observed,
    ) -> Result<Result<(), String>, ReconcileFailed> {
        let dial = self.context.backend.etcd.as_ref();
        let member = match self.connections.connect_to_pod(dial, pod).await {
            Ok(member) => member,
            Err(why) => return Ok(Err(why)),
        };
        match read_auth_state(&member, &BTreeMap::new(), &observed.status.join.users).await {
            Ok(found) if diff::was_auth_enabled_by_operator(&found) => {}
            other => return Ok(other.map(drop).map_err(|failed| error_chain_to_string(&failed))),
        }
        if !self.executor().is_spec_current().await? {
            return Ok(Err("the operator's cache is not up to date yet".to_owned()));
        }
        self.context.lease.ensure_lease_held()?;
        if let Err(failed) = member.change_access(&AccessChange::Disable).await {
            return Ok(Err(error_chain_to_string(&failed)));
        }
        info!(cluster = self.desired.identity.name, "disabled etcd authentication");
        Ok(Ok(()))
    }
}

fn is_client_cert_auth_in_live_config(observed: &Observed) -> bool {
    observed.config.iter().flatten().any(|(_, file)| config_checks_client_certs(file))
}
