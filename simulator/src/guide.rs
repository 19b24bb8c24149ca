//! How to test your own `kube` operator in the simulator.
//!
//! For most tests, [`Cluster`](crate::kubernetes::Cluster) from the `simulator-kubernetes` crate is enough, and needs
//! no build flags. This page adds a simulated network, etcd and full determinism.
//!
//! The simulated Kubernetes is not tied to the etcd operator. Any operator written with `kube` runs in it unmodified,
//! provided that it accepts a [`kube::Client`] from its caller. The client uses a simulated network, but its watches,
//! caches and retries are the real code. Time is virtual, so waiting an hour costs nothing, and the same seed always
//! gives the same run.
//!
//! The example below is a complete operator and its test. The operator keeps a copy of every ConfigMap labeled `mirror:
//! please`. The test restarts the API server, kills the operator, and deletes the copy while the operator is down.
//!
//! ```
//! use std::{sync::Arc, time::Duration};
//!
//! use futures::StreamExt as _;
//! use k8s_openapi::api::core::v1::ConfigMap;
//! use kube::{
//!     Api, Client, Resource as _, ResourceExt as _,
//!     api::{DeleteParams, Patch, PatchParams, PostParams},
//!     runtime::{Controller, controller::Action, watcher},
//! };
//! use serde_json::json;
//! use simulator::{
//!     determinism::simulate,
//!     net::HostKillMode,
//!     world::{CallCounter, SimWorld, WorldOptions},
//! };
//! use tokio::time::{sleep, timeout};
//!
//! // The operator under test. It has no simulation-specific code.
//! async fn operate(client: Client) {
//!     let maps: Api<ConfigMap> = Api::default_namespaced(client.clone());
//!     let wanted = watcher::Config::default().labels("mirror=please");
//!     Controller::new(maps.clone(), wanted)
//!         .owns(maps, watcher::Config::default())
//!         .run(
//!             reconcile,
//!             |_, _, _| Action::requeue(Duration::from_secs(1)),
//!             Arc::new(client),
//!         )
//!         .for_each(|_| async {})
//!         .await;
//! }
//!
//! async fn reconcile(map: Arc<ConfigMap>, client: Arc<Client>) -> Result<Action, kube::Error> {
//!     let name = format!("{}-mirror", map.name_any());
//!     let mirror = json!({
//!         "apiVersion": "v1", "kind": "ConfigMap", "data": map.data,
//!         "metadata": {"name": name, "ownerReferences": [map.controller_owner_ref(&())]},
//!     });
//!     let maps: Api<ConfigMap> = Api::default_namespaced((*client).clone());
//!     let params = PatchParams::apply("mirror").force();
//!     maps.patch(&name, &params, &Patch::Apply(&mirror)).await?;
//!     Ok(Action::await_change())
//! }
//!
//! // Waits up to five minutes of virtual time for the ConfigMap to contain `data`.
//! async fn wait_for_data(maps: &Api<ConfigMap>, name: &str, data: Option<&str>) {
//!     let shows = async || {
//!         let found = maps.get_opt(name).await.ok()??.data?;
//!         found.get("k").cloned()
//!     };
//!     let becomes = async {
//!         while shows().await.as_deref() != data {
//!             sleep(Duration::from_millis(100)).await;
//!         }
//!     };
//!     let limit = Duration::from_secs(300);
//!     timeout(limit, becomes).await.expect("the mirror converges");
//! }
//!
//! fn run(seed: u64) -> u64 {
//!     simulate(seed, async |simulation| {
//!         let options = WorldOptions::new(simulation.seed);
//!         let sim = SimWorld::start(&simulation, options, Vec::new()).await.unwrap();
//!         let world = sim.world.clone();
//!         let net = Arc::clone(world.net());
//!
//!         // Each process gets its own host. Killing the host ends its tasks and connections.
//!         let host = net.add_host("mirror").unwrap();
//!         let start_operator = || {
//!             let world = world.clone();
//!             let process = async move {
//!                 let client = world.kube_client(host, "mirror", &CallCounter::default());
//!                 operate(client).await;
//!             };
//!             net.spawn(host, Box::pin(process));
//!         };
//!         start_operator();
//!
//!         let user = net.add_host("user").unwrap();
//!         let maps: Api<ConfigMap> =
//!             Api::default_namespaced(world.kube_client(user, "user", &CallCounter::default()));
//!         let map = json!({
//!             "metadata": {"name": "a", "labels": {"mirror": "please"}}, "data": {"k": "1"},
//!         });
//!         let map: ConfigMap = serde_json::from_value(map).unwrap();
//!         maps.create(&PostParams::default(), &map).await.unwrap();
//!         wait_for_data(&maps, "a-mirror", Some("1")).await;
//!
//!         // Kill and restart the API server while the operator is watching.
//!         net.kill(world.api_server_host(), HostKillMode::Process);
//!         sleep(Duration::from_secs(60)).await;
//!         world.start_api_server().await.unwrap();
//!         let patch = Patch::Merge(json!({"data": {"k": "2"}}));
//!         maps.patch("a", &PatchParams::default(), &patch).await.unwrap();
//!         wait_for_data(&maps, "a-mirror", Some("2")).await;
//!
//!         // Delete the copy while the operator is down. The restarted operator recreates it.
//!         net.kill(host, HostKillMode::Process);
//!         maps.delete("a-mirror", &DeleteParams::default()).await.unwrap();
//!         start_operator();
//!         wait_for_data(&maps, "a-mirror", Some("2")).await;
//!
//!         // The simulated garbage collector deletes the copy along with its owner.
//!         maps.delete("a", &DeleteParams::default()).await.unwrap();
//!         wait_for_data(&maps, "a-mirror", None).await;
//!         simulation.trace.hash()
//!     })
//!     .unwrap()
//! }
//!
//! // The same seed gives an identical run, so any failure can be reproduced.
//! assert_eq!(run(1), run(1));
//! assert_ne!(run(1), run(2));
//! ```
//!
//! # Features
//!
//! - **Custom resources**: create a `CustomResourceDefinition` first. Its schema, defaults, CEL rules, and `status` and
//!   `scale` subresources then apply.
//! - **Faults**: [`Net`](crate::net::Net) kills, pauses and partitions hosts.
//!   [`World::start_stale_api_server`](crate::world::World::start_stale_api_server) starts an API server that serves
//!   stale data, [`World::set_node_power`](crate::world::World::set_node_power) powers nodes off, and
//!   [`ApiServer::compact`](crate::kubernetes::api::ApiServer::compact) discards history so that watches must relist.
//! - **Tracing**: every request, fault and state change is a line of the [`Trace`](crate::trace::Trace).
//! - **Pods**: StatefulSets, scheduling, volumes, probes and DNS are simulated. An [`Images`](crate::runtime::Images)
//!   implementation decides what runs in a container; the built-in one provides etcd.
//!
//! # Fidelity
//!
//! The simulator is compared request by request with a real API server (`tests/kubernetes`) and with real etcd
//! (`tests/etcd`). Unsupported requests fail with `501 not modelled`; see [`kubernetes`](crate::kubernetes).
//!
//! # Interactive use
//!
//! `simulator serve` runs the same cluster in real time, for kubectl and for operators in any language.
