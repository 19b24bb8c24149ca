//! The simulated arm: the API server as a state machine, with a time that each request moves on, and
//! controllers that act when the script lets them.

use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use simulator::kubernetes::{
    api::{ApiResponse, ApiServer, Request},
    control_plane::{ControlPlane, ControlPlaneOptions},
};

use crate::{
    containers::NoContainers,
    play::{self, Arm, Ask, Told, wants_controllers},
};

/// The definition of the operator's own kind, which both arms serve.
pub(crate) const DEFINITION: &str = include_str!("etcdcluster-crd.yaml");

/// Every script has a server of its own, so one name will do.
pub(crate) const NAMESPACE: &str = "simulated-0";

/// Controllers that have nothing to do for so long are at rest.
const REST: SignedDuration = SignedDuration::from_secs(3);

/// Plays a script against a new API server.
pub(crate) fn play(script: &[String]) -> Vec<String> {
    if crate::webhook::is_used_by(script) {
        return crate::webhook::simulated_server().play(script);
    }
    play::play(&mut Simulated::new(script), NAMESPACE, script)
}

pub(crate) struct Simulated {
    api: ApiServer,
    now: Timestamp,
    plane: Option<ControlPlane>,
}

impl Simulated {
    /// A server with controllers if the script wants them.
    pub(crate) fn new(script: &[String]) -> Self {
        let now: Timestamp = "2026-01-01T00:00:00Z".parse().expect("a time");
        let mut arm = Self {
            api: ApiServer::new_at_time(7, now),
            now,
            plane: wants_controllers(script).then(|| {
                ControlPlane::new(ControlPlaneOptions {
                    nodes: 0,
                    ..ControlPlaneOptions::default()
                })
            }),
        };
        let told = arm.ask(&definition());
        assert_eq!(told.code, 201, "{}", told.body);
        arm
    }
}

/// The request that makes the definition.
pub(crate) fn definition() -> Ask {
    let definition: Value = serde_saphyr::from_str(DEFINITION).expect("YAML");
    Ask {
        method: "POST".to_owned(),
        path: "/apis/apiextensions.k8s.io/v1/customresourcedefinitions".to_owned(),
        headers: vec![("content-type", "application/json".to_owned())],
        body: definition.to_string().into_bytes(),
    }
}

impl Arm for Simulated {
    fn ask(&mut self, ask: &Ask) -> Told {
        self.now += SignedDuration::from_millis(100);
        let mut request = Request::new(Bytes::from(ask.body.clone()));
        *request.method_mut() = ask.method.parse().expect("a method");
        *request.uri_mut() = ask.path.parse().expect("a path");
        for (name, value) in &ask.headers {
            let value = value.parse().expect("a header's value");
            request.headers_mut().insert(*name, value);
        }
        let arrived = self.now;
        while let Some(until) = self.api.request_delayed_until(arrived, self.now, &request) {
            self.now = until;
        }
        match self.api.handle(self.now, &request) {
            ApiResponse::Reply(reply) => Told {
                code: reply.code,
                warnings: reply.warnings,
                body: String::from_utf8_lossy(&reply.body).into_owned(),
            },
            ApiResponse::Watch(mut watch) => {
                let mut lines = Vec::new();
                loop {
                    let step = watch.poll_events(&self.api, self.now);
                    lines.extend(step.lines);
                    let Some(next) = step.next else { break };
                    let due = *self.api.subscribe_to_next_crd_reconcile_time().borrow();
                    self.now = self.now.max(due.map_or(next, |due| due.min(next)));
                    self.api.reconcile_due_crds(self.now);
                }
                Told {
                    code: 200,
                    warnings: Vec::new(),
                    body: String::from_utf8_lossy(&lines.concat()).into_owned(),
                }
            }
        }
    }

    fn wait(&mut self, seconds: u16) {
        let end = self.now + SignedDuration::from_secs(seconds.into());
        if let Some(plane) = &mut self.plane {
            let is_due = |next: &Timestamp| *next <= end;
            while let Some(next) =
                plane.step(&mut self.api, &mut NoContainers, self.now).filter(is_due)
            {
                self.now = self.now.max(next);
            }
        }
        self.now = end;
    }

    fn settle(&mut self, _: &str) {
        let Some(plane) = &mut self.plane else { return };
        while let Some(next) = plane.step(&mut self.api, &mut NoContainers, self.now) {
            if next > self.now + REST {
                break;
            }
            self.now = self.now.max(next);
        }
    }
}
