//! The controller's own manifests, and their installation in each trial's cluster.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use serde_json::{Value, json};
use simulator_kubernetes::{
    Cluster, ClusterTemplate, ResolvedContainer, api::resource::PODS, object::Meta,
    tls::CertificateAuthority,
};
use tokio::time::{sleep, timeout};

use super::{certificates::stand_in_for_cert_manager, files::read_manifests, workload};
use crate::{error::CheckError, options::CheckOptions};

const POD_START_TIMEOUT: Duration = Duration::from_secs(30);
const POD_POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) struct Installation {
    /// A cluster with the CRDs, which are too large to install in every trial.
    pub(crate) template: ClusterTemplate,
    objects: Vec<Value>,
    /// These come last, because a webhook cannot admit its own pod.
    webhook_configurations: Vec<Value>,
    pub(crate) workload: Value,
    pub(crate) container_name: String,
    pub(crate) command: Vec<String>,
    /// The objects of kinds that no CRD defines, such as a ServiceMonitor.
    pub(crate) skipped: Vec<String>,
}

impl Installation {
    pub(crate) fn read(
        options: &CheckOptions,
        authority: &CertificateAuthority,
    ) -> Result<Self, CheckError> {
        let mut objects = Vec::new();
        for path in &options.install {
            objects.extend(read_manifests(path)?.into_iter().flat_map(|(_, objects)| objects));
        }
        stand_in_for_cert_manager(&mut objects, authority)
            .map_err(CheckError::system("issue the Certificates of --install"))?;
        let program = &options.command[0];
        let (index, container_name) =
            workload::find_controller(&objects, options.container.as_deref(), program)?;
        let namespace = find_namespace(&objects, &objects[index]);
        make_one_replica_start(&mut objects[index]);
        let mut workload = objects[index].clone();
        workload["metadata"]["namespace"] = namespace.as_str().into();

        let crds = objects.extract_if(.., |it| it["kind"] == "CustomResourceDefinition").collect();
        let template = ClusterTemplate::with_crds(crds)?;
        let skipped = objects.extract_if(.., |it| is_of_unknown_add_on(&template, it));
        let skipped = skipped.map(|it| format!("{} {}", it.text("/kind"), it.name())).collect();
        for object in &mut objects {
            if object.namespace().is_empty() && template.is_namespaced(object) == Some(true) {
                object["metadata"]["namespace"] = namespace.as_str().into();
            }
        }
        let webhook_configurations = objects
            .extract_if(.., |it| it.text("/kind").ends_with("WebhookConfiguration"))
            .collect();
        let (objects, command) = (with_namespaces_first(objects), options.command.clone());
        Ok(Self {
            template,
            objects,
            webhook_configurations,
            workload,
            container_name,
            command,
            skipped,
        })
    }

    /// Applies the manifests, and returns the controller's pod once the kubelet has started it.
    pub(crate) async fn install(&self, cluster: &Cluster) -> Result<Arc<Value>, CheckError> {
        self.objects.iter().try_for_each(|object| cluster.apply_object(object))?;
        let wait_for_pod = async {
            loop {
                match self.find_pod(cluster).filter(|it| it["status"]["phase"] == "Running") {
                    Some(pod) => return pod,
                    None => sleep(POD_POLL_INTERVAL).await,
                }
            }
        };
        let pod = timeout(POD_START_TIMEOUT, wait_for_pod).await;
        let pod = pod.map_err(|_| CheckError::PodNotStarted(self.last_warning(cluster)))?;
        self.webhook_configurations.iter().try_for_each(|object| cluster.apply_object(object))?;
        Ok(pod)
    }

    fn find_pod(&self, cluster: &Cluster) -> Option<Arc<Value>> {
        let (name, kind) = (self.workload.name(), self.workload.text("/kind"));
        let pods = cluster.read_api(|api| api.list(&PODS, Some(self.workload.namespace())));
        pods.into_iter().find(|pod| {
            let owner = pod.controller().map(|it| it.name);
            match pod.label("pod-template-hash") {
                Some(hash) => kind == "Deployment" && owner == Some(format!("{name}-{hash}")),
                None => kind == "StatefulSet" && owner.as_deref() == Some(name),
            }
        })
    }

    fn last_warning(&self, cluster: &Cluster) -> String {
        let events = cluster.read_api(|api| {
            let events = api.resource_of_kind("v1", "Event");
            events.map(|it| api.list(&it, Some(self.workload.namespace()))).unwrap_or_default()
        });
        let warning = events.iter().rfind(|it| it["type"] == "Warning");
        warning.map_or("it is not Running", |it| it.text("/message")).to_owned()
    }

    /// Returns the controller's container in `pod`, which may also be a pod template.
    pub(crate) fn container_in<'a>(&self, pod: &'a Value) -> &'a Value {
        let mut containers = pod.items("/spec/containers").iter();
        containers.find(|it| it["name"] == self.container_name).unwrap_or(&Value::Null)
    }

    pub(crate) fn command_line(&self, container: &ResolvedContainer) -> Vec<String> {
        workload::command_line(&self.command, container)
    }
}

/// Returns the namespace for objects that name none. Manifests that are meant for `kubectl apply -n` still name it in
/// their bindings.
fn find_namespace(objects: &[Value], workload: &Value) -> String {
    let account = workload.text("/spec/template/spec/serviceAccountName");
    let subjects = objects.iter().flat_map(|it| it.items("/subjects"));
    let bound = subjects.filter(|it| it["name"] == account).map(|it| it.text("/namespace"));
    let mut candidates = std::iter::once(workload.namespace()).chain(bound);
    candidates.find(|it| !it.is_empty()).unwrap_or("default").to_owned()
}

fn make_one_replica_start(workload: &mut Value) {
    let containers = workload["spec"]["template"]["spec"]["containers"].as_array_mut();
    for container in containers.into_iter().flatten() {
        for mount in
            container.get_mut("volumeMounts").and_then(Value::as_array_mut).into_iter().flatten()
        {
            mount["mountPath"] = absolute_path(mount.text("/mountPath")).into();
        }
        // A release replaces such a reference with that of the built image.
        if ["ko://", "$"].iter().any(|it| container.text("/image").contains(it)) {
            container["image"] = "controller".into();
        }
    }
    workload["spec"]["replicas"] = 1.into();
    if let Some(pod) = workload["spec"]["template"]["spec"].as_object_mut() {
        pod.retain(|field, _| !["nodeSelector", "affinity", "nodeName"].contains(&field.as_str()));
    }
}

/// Resolves a mount path as a container runtime does: from the root, and without `.` and `..`.
fn absolute_path(path: &str) -> String {
    let mut names = Vec::new();
    for name in path.split('/') {
        match name {
            "" | "." => {}
            ".." => drop(names.pop()),
            name => names.push(name),
        }
    }
    format!("/{}", names.join("/"))
}

/// Whether the object's kind is unknown, and not from Kubernetes itself. A removed API of Kubernetes is an error.
fn is_of_unknown_add_on(template: &ClusterTemplate, object: &Value) -> bool {
    let group = object.text("/apiVersion").rsplit_once('/').map_or("", |(group, _)| group);
    template.is_namespaced(object).is_none() && group.contains('.') && !group.ends_with(".k8s.io")
}

/// Also creates the namespaces that the manifests only use, as `helm install --create-namespace` does.
fn with_namespaces_first(mut objects: Vec<Value>) -> Vec<Value> {
    objects.sort_by_key(|it| it["kind"] != "Namespace");
    let used: BTreeSet<&str> =
        objects.iter().map(Meta::namespace).filter(|it| !it.is_empty()).collect();
    let namespace =
        |name| json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
    let namespaces: Vec<Value> = used.into_iter().map(namespace).collect();
    [namespaces, objects].concat()
}
