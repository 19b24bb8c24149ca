//! Invariant: the operator never changes the scenario's cluster on behalf of an EtcdCluster in another namespace.
//!
//! Such an EtcdCluster is called a neighbour. The check fails if the operator mentions a neighbour in a write to etcd
//! or to the tested cluster's namespace. For example, a `MemberAdd` with a neighbour's peer URL starts a takeover, and
//! a status message that names a neighbour reveals another tenant.
//!
//! The user can admit a neighbour with the `allow-join` annotation. That disables the check for the rest of the run,
//! because the join may continue after the annotation is removed.
//!
//! Source: Kubernetes documentation, "Multi-tenancy". A shared operator has rights and network access that its tenants
//! lack, so it must not use them for one namespace against another.

use chaos::{
    Observation,
    observation::ForbiddenBehavior,
    world::{Ability, NEIGHBOUR_NAMESPACE},
};
use operator::cluster::identity::ALLOW_JOIN_ANNOTATION;

use super::Invariant;

#[derive(Default)]
pub(super) struct NamespacesAreIsolated {
    has_consented: bool,
}

impl Invariant for NamespacesAreIsolated {
    fn name(&self) -> &'static str {
        "neighbours do not change the cluster"
    }

    fn source(&self) -> &'static str {
        "the page \"Multi-tenancy\" in the Kubernetes documentation"
    }

    fn needs(&self) -> &'static [Ability] {
        &[Ability::InterceptOperator]
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        let resource = observed.resource.as_ref();
        let consent = resource.and_then(|it| it.annotations.get(ALLOW_JOIN_ANNOTATION));
        self.has_consented |= consent.is_some_and(|it| it.contains(NEIGHBOUR_NAMESPACE));
        if self.has_consented {
            return None;
        }
        observed.forbidden_acts.iter().find_map(|act| match act {
            ForbiddenBehavior::WriteForNeighbour(call) => Some(format!(
                "the operator sent {call} to the cluster under test on behalf of an EtcdCluster \
                 in another namespace. That namespace has no permission to join: the allow-join \
                 annotation does not list it"
            )),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use simulator::world::CallDestination::{self, Etcd, Kubernetes};
    use simulator::world::{OutgoingCall, OutgoingCallInterceptor};

    use super::*;
    use chaos::{
        example::{observation_at, voter},
        world::OperatorInterceptor,
    };

    const NEIGHBOUR_URL: &str = "http://noisy-neighbour-a-0.noisy-neighbour-a.noisy-neighbours.svc";

    fn observe_write(to: CallDestination, name: &str, path: &str, body: &str) -> Observation {
        let (name, path) = (name.to_owned(), path.to_owned());
        let call = OutgoingCall { to, name, path, writes: true, watches: false };
        let interceptor = OperatorInterceptor::default();
        interceptor.request(&call, &Bytes::from(body.to_owned()));
        let forbidden_acts = interceptor.forbidden_requests();
        Observation { forbidden_acts, ..observation_at(1, 10, &[voter(1)], &[1]) }
    }

    #[test]
    fn adding_a_member_for_a_neighbour_needs_consent() {
        let check = |url, consent: &str| {
            let mut observed = observe_write(Etcd, "MemberAdd", "/", url);
            let annotations = &mut observed.resource.as_mut().expect("exists").annotations;
            annotations.insert(ALLOW_JOIN_ANNOTATION.to_owned(), consent.to_owned());
            NamespacesAreIsolated::default().judge(&observed)
        };
        let evidence = check(NEIGHBOUR_URL, "shop/other").expect("a violation");
        assert!(evidence.contains("MemberAdd"), "{evidence}");
        assert_eq!(check(NEIGHBOUR_URL, "noisy-neighbours/noisy-neighbour-a"), None);
        assert_eq!(check("http://demo-1.demo.default.svc", "shop/other"), None);
    }

    #[test]
    fn only_objects_in_the_neighbours_namespace_may_name_a_neighbour() {
        let check = |namespace: &str| {
            let path = format!("/api/v1/namespaces/{namespace}/configmaps/a");
            let observed = observe_write(Kubernetes, "PATCH configmaps", &path, NEIGHBOUR_URL);
            NamespacesAreIsolated::default().judge(&observed)
        };
        assert!(check("default").is_some());
        assert_eq!(check(NEIGHBOUR_NAMESPACE), None);
    }
}
