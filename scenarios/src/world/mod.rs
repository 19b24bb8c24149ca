//! A world: what can be reached in it, what it shows, and what can be broken.
//!
//! Owns: the [`World`] trait. Each method is an ability; what a world has not is refused by default.
//! Always holds: users and faults reach a world through these calls only.
//! Deliberately does not know: clusters, scenarios, and which faults there are.

mod calls;
mod pods;
mod store;
mod store_objects;
mod strike;
mod under_test;
mod volume_snapshots;
mod wire;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use chaos::{Violation, destructive_call::DestructiveCall};
use etcd_client::Client;
use operator::tls::TlsClient;
use simulator::{
    clock::Clock, determinism::Seed, etcd::Glance, kubernetes::kubelet::Power, net::BoxFuture,
    world::World as Kubernetes,
};

use crate::adapter::Adapter;

pub(crate) use self::store_objects::{StoreObject, read_files};
pub use self::{
    calls::Calls,
    pods::SimPods,
    strike::Strike,
    under_test::{COMES_BACK, Program, UnderTest},
    wire::{OperatorWire, READ_THE_PAST, died, refuse},
};

/// The namespace that scenarios take place in, where the world is theirs alone.
pub(crate) const NAMESPACE: &str = "default";

/// What becomes of the packets from and to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Packets {
    /// Those to it are lost, those from it, or both.
    Lost { to: bool, from: bool },
    /// They take longer; what is lost is sent again and arrives late.
    Late,
}

/// A world with one user, whose machine is in it. Whatever breaks something has the strike note what ends it before
/// it begins.
#[async_trait]
pub trait World: Send + Sync {
    /// Its name on the command line.
    fn name(&self) -> &'static str;

    fn clock(&self) -> Clock;

    /// The seed from which faults choose what they hit. A world without a seed of its own makes the
    /// same choices in every run.
    fn seed(&self) -> Seed {
        Seed(0)
    }

    /// A client of the API server, as the user.
    fn kube(&self) -> kube::Client;

    /// Opens a connection to etcd from the user's machine. `host` is an address, or a name that
    /// pods can resolve.
    fn dial(
        &self,
        host: &str,
        port: u16,
        tls: Option<&TlsClient>,
    ) -> BoxFuture<Result<Client, String>>;

    /// Runs a task on the user's machine.
    fn spawn(&self, task: BoxFuture<()>);

    /// Time for which Kubernetes may refuse to answer the user before a run gives up: none where
    /// faults do not reach the user.
    fn patience(&self) -> Duration {
        Duration::ZERO
    }

    /// How the operator is spoken to, where it is taken as anybody's.
    fn adapter(&self) -> Option<&Adapter> {
        None
    }

    /// The operator, where it is a program in this world.
    fn program(&self) -> Option<&dyn Program> {
        None
    }

    /// Kubernetes itself, where it is simulated.
    fn kubernetes(&self) -> Option<&Kubernetes> {
        None
    }

    /// The pods' processes, disks and wires, where they are simulated.
    fn pods(&self) -> Option<&SimPods> {
        None
    }

    /// The members in the pods of these UIDs that would answer the user at this moment, as they are;
    /// `None` where one has to ask them.
    fn glances(&self, _pods: &[&str]) -> Option<Vec<Option<Glance>>> {
        None
    }

    /// What the operator has asked of Kubernetes and etcd so far; `None` where nobody counts.
    fn calls(&self) -> Option<Calls>;

    /// Why the operator is not running any more, if nobody has seen to that.
    fn crashed(&self) -> Option<String>;

    /// Whether the operator is dead, and comes back.
    fn lacks_its_operator(&self) -> bool {
        false
    }

    /// What the operator has done since this was asked last that can cost data, as far as it can be
    /// seen.
    fn destructive_calls(&self) -> Vec<DestructiveCall> {
        Vec::new()
    }

    /// Broken rules that were noticed between the user's looks.
    fn noticed(&self) -> Vec<Violation> {
        Vec::new()
    }

    /// The wire that the operator's calls go over.
    fn wire(&self) -> Result<&Arc<OperatorWire>, WorldFailed> {
        Err(lacks(""))
    }

    /// Kills the operator; it comes back by itself, as a Deployment's pod does.
    async fn kill_operator(&self) -> Done {
        Err(lacks(""))
    }

    /// Kills the operator, and keeps it from coming back.
    async fn stop_operator(&self, _: &Strike) -> Done {
        Err(lacks(""))
    }

    /// Freezes the operator's process.
    async fn pause_operator(&self, _: &Strike) -> Done {
        Err(lacks(""))
    }

    /// Ends the API server's process: its clients are refused.
    async fn stop_api_server(&self, _: &Strike) -> Done {
        Err(lacks(""))
    }

    /// Stops the API server where it is, and controllers and kubelets with it.
    async fn freeze_api_server(&self, _: &Strike) -> Done {
        Err(lacks(""))
    }

    /// `kill -9` on the member's process.
    async fn kill(&self, _: &Strike) -> Done {
        Err(lacks(""))
    }

    /// Stops the member's process where it is: its kernel accepts, nobody answers.
    async fn freeze(&self, _: &Strike) -> Done {
        Err(lacks(""))
    }

    /// Disturbs the way between a member and its peer, if the victim has one, or else everybody.
    async fn disturb(&self, _: &Strike, _: Packets) -> Done {
        Err(lacks(""))
    }

    /// Leaves the member's node in this state; of several that last, the worst counts.
    async fn power(&self, _: &Strike, _: Power) -> Done {
        Err(lacks(""))
    }

    /// Takes the member's node away for good, with its disks.
    async fn remove_node(&self, _: &Strike) -> Done {
        Err(lacks(""))
    }
}

/// What comes of breaking or mending something.
pub type Done = Result<(), WorldFailed>;

/// Why a world did not do what it was asked.
#[derive(Debug, thiserror::Error)]
pub enum WorldFailed {
    /// Kubernetes refused, or could not be asked.
    #[error("failed to {doing}: {why}")]
    Kubernetes { doing: String, why: String },
    /// A member of the cluster could not be asked.
    #[error("failed to ask etcd: {0}")]
    Etcd(String),
    /// The host that the world runs on did not do it.
    #[error("failed to run {doing}: {why}")]
    Host { doing: String, why: String },
    /// This world cannot do this.
    #[error("the world `{world}` cannot do this: {what}")]
    CannotDo {
        /// Name of the world.
        world: &'static str,
        /// The step that it cannot do.
        what: String,
    },
}

/// What a world answers that lacks an ability, with what would help, if anything. Whoever knows what it was for
/// puts in the rest.
pub(crate) fn lacks(hint: &str) -> WorldFailed {
    WorldFailed::CannotDo { world: "", what: hint.to_owned() }
}

/// Why no run could begin in a world; the text is complete.
#[derive(Debug, thiserror::Error)]
#[error("error: {0}")]
pub struct CannotBegin(pub String);
