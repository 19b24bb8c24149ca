//! Works out what a scenario needs from the environment that it runs in, from the definitions of its lines.

use std::collections::BTreeMap;

use chaos::{
    json_path,
    world::{Ability, S3_HOST},
};
use operator::{api::version::DEFAULT_VERSION, cluster::identity::RESTORE_ANNOTATION};
use serde_json::Value;
use simulator::kubernetes::control_plane::VolumeTopology;

use super::{
    Action, EnvironmentSetting, Expectation, Instruction, Oracle, Scenario, Step, UserAction,
    actions::{
        EffectOnClusterData,
        data::APPROVE_RECOVERY,
        generic::{
            ANNOTATE_CLUSTER, APPLY_MANIFEST, FOLLOW_ALL_STATUS_ADVICE,
            FOLLOW_URGENT_STATUS_ADVICE, PATCH_SPEC,
        },
    },
    kubernetes_setup::{
        TAINTED_CONTROL_PLANE_SENTENCE, scenario_lines_for_add_ons, volume_topology_sentence,
    },
    parse_version,
};

/// The oracles create objects, and generated manifests must not reach a shared namespace.
const UNSCRIPTED_NEED: Ability = Ability::OwnNamespace;

/// The kinds that a run may apply on a real cluster, because deleting its namespace removes them.
const NAMESPACED_KINDS: [&str; 20] = [
    "Certificate",
    "ConfigMap",
    "Deployment",
    "EtcdBackup",
    "EtcdCluster",
    "EtcdUser",
    "Issuer",
    "Job",
    "LimitRange",
    "NetworkPolicy",
    "PersistentVolumeClaim",
    "Pod",
    "PodDisruptionBudget",
    "ResourceQuota",
    "Role",
    "RoleBinding",
    "Secret",
    "Service",
    "ServiceAccount",
    "StatefulSet",
];

/// The spec fields whose generated values assume the simulator's namespace, registry, nodes, storage or lack of cloud
/// accounts. A real `LoadBalancer` Service would also publish the test's etcd.
const FIELDS_THAT_ASSUME_THE_SIMULATOR: [&str; 14] = [
    "backup.store.azure",
    "backup.store.gcs",
    "backup.store.s3.serviceAccountName",
    "backup.store.volume",
    "bootstrap.join",
    "bootstrap.restore.cluster",
    "clientService.spec.type",
    "image",
    "podTemplate.nodeSelector",
    "podTemplate.securityContext",
    "podTemplate.spec.nodeSelector",
    "resources.limits.cpu",
    "storage.storageClassName",
    "tls.secretRef",
];

impl Scenario {
    /// Returns each ability that the scenario needs, with the first line that needs it.
    pub(crate) fn needs(&self) -> BTreeMap<Ability, String> {
        let cluster = (vec![Ability::RunEtcd(self.cluster.version)], self.cluster.to_string());
        let header = self.header_needs().into_iter().map(|(it, line)| (vec![it], line));
        let of_line =
            if self.unscripted { Instruction::needs_if_unscripted } else { Instruction::needs };
        let steps = self.instructions().map(|it| (of_line(it), it.to_string()));
        let finally = self.finally.iter().map(|it| (it.needs(), it.to_string()));
        let mut needs = BTreeMap::new();
        for (abilities, line) in [cluster].into_iter().chain(header).chain(steps).chain(finally) {
            for ability in abilities {
                needs.entry(ability).or_insert_with(|| line.clone());
            }
        }
        needs.extend(
            self.restore_from_backup_pvc().map(|it| (Ability::CombineVolumes, it.to_string())),
        );
        needs
    }

    /// Returns the first action that can start an in-place restore, if the scenario stores backups on the harness's PVC.
    fn restore_from_backup_pvc(&self) -> Option<&UserAction> {
        let actions = || {
            self.instructions().filter_map(|it| match it {
                Instruction::Do(Action::User(action)) => Some(action),
                _ => None,
            })
        };
        // An action whose definition needs backup pods names no store, and so uses that PVC.
        actions().find(|it| it.row.needs.contains(&Ability::RunBackupPods))?;
        self.cluster.backup_store().get("volume")?;
        actions().find(|it| it.can_restore_in_place())
    }

    /// Whether a step names an etcd version, so that the result depends on the version that the cluster starts with.
    pub(crate) fn changes_etcd_version(&self) -> bool {
        self.instructions().flat_map(Instruction::needs).any(|it| matches!(it, Ability::RunEtcd(_)))
    }

    fn header_needs(&self) -> Vec<(Ability, String)> {
        let setup = &self.surroundings;
        let mut lines: Vec<(Ability, &str)> = Vec::new();
        if self.unscripted {
            lines.push((UNSCRIPTED_NEED, "unscripted"));
        }
        let volumes = match setup.places.volumes {
            VolumeTopology::Everywhere => None,
            VolumeTopology::Node => Some(Ability::NodeLocalVolumes),
            VolumeTopology::Zone => Some(Ability::ZonalVolumes),
        };
        lines.extend(volumes.zip(volume_topology_sentence(setup.places.volumes)));
        if setup.places.control_plane {
            lines.push((Ability::TaintedControlPlane, TAINTED_CONTROL_PLANE_SENTENCE));
        }
        let add_ons = scenario_lines_for_add_ons(setup.installed).into_iter();
        lines.extend(add_ons.map(|line| (Ability::ControlKubernetes, line)));
        let settings =
            setup.environment.non_default_settings().filter(|it| !it.only_tunes_timing());
        let settings =
            settings.flat_map(|it| it.needs().iter().map(move |need| (*need, it.to_string())));
        let preparations = setup.preparations.iter().map(|it| (it.needs(), it.to_string()));
        let spec = self
            .cluster
            .spec
            .iter()
            .map(|it| (spec_needs(it.value()), format!("the spec has {it}")));
        let of_yaml = preparations
            .chain(spec)
            .flat_map(|(needs, line)| needs.into_iter().map(move |need| (need, line.clone())));
        let lines = lines.into_iter().map(|(it, line)| (it, line.to_owned()));
        let places = setup.first_node_lines().map(|line| (Ability::ControlKubernetes, line));
        lines.chain(settings).chain(places).chain(of_yaml).collect()
    }
}

impl EnvironmentSetting {
    pub(crate) fn needs(self) -> &'static [Ability] {
        match self {
            Self::KubernetesSlowdown(_)
            | Self::DnsCache(_)
            | Self::Nodes(_)
            | Self::Tainted
            | Self::ClockSkew(_)
            | Self::LateNode(_)
            | Self::VolumeAttachment(_)
            | Self::RequiredProbes
            | Self::UniqueServiceSelectors => &[Ability::ControlKubernetes],
            Self::MetricsDenied => &[Ability::DenyRequestsInMesh, Ability::OwnOperator],
            Self::Latency(_) | Self::DiskSpeed(_) => &[Ability::SetLatency],
            Self::SnapshotTransfer(_) => &[Ability::ImpairBackupStore],
            Self::TwoOperators => &[Ability::ControlKubernetes, Ability::OwnOperator],
        }
    }

    /// Whether a scenario means the same without this line, so that an environment may ignore it.
    pub(crate) fn only_tunes_timing(self) -> bool {
        matches!(
            self,
            Self::KubernetesSlowdown(_)
                | Self::DnsCache(_)
                | Self::Latency(_)
                | Self::ClockSkew(_)
                | Self::SnapshotTransfer(_)
                | Self::VolumeAttachment(_)
                | Self::DiskSpeed(_)
        )
    }
}

impl Step {
    pub(crate) fn needs_if_unscripted(&self) -> Vec<Ability> {
        let of_lines = self.instructions.iter().flat_map(Instruction::needs_if_unscripted);
        of_lines.chain([UNSCRIPTED_NEED]).collect()
    }
}

impl Instruction {
    /// A scripted line has values that its author chose for their cluster. An unscripted one has generated values.
    fn needs_if_unscripted(&self) -> Vec<Ability> {
        let mut needs = self.needs();
        let (spec, is_edit) = match self {
            Self::Do(Action::User(it)) => {
                (it.yaml_argument().value(), it.matches_definition(&PATCH_SPEC))
            }
            Self::Expect(Expectation::Oracle { oracle: Oracle::EditHasEffect(it), .. }) => {
                (it.value(), true)
            }
            _ => return needs,
        };
        let sets = |path: &str| json_path::get(spec, path).is_some_and(|it| !it.is_null());
        if FIELDS_THAT_ASSUME_THE_SIMULATOR.into_iter().any(sets) {
            needs.push(Ability::ControlKubernetes);
        }
        needs.extend((is_edit && sets("storage.size")).then_some(Ability::ExpandVolumes));
        needs
    }

    fn needs(&self) -> Vec<Ability> {
        match self {
            Self::Do(Action::User(action)) => action.needs(),
            Self::Do(Action::InjectFault(scheduled)) => scheduled.fault.definition().needs.to_vec(),
            Self::Do(Action::Wait(_) | Action::Heal) => Vec::new(),
            Self::Expect(expectation) => expectation.needs(),
        }
    }
}

impl UserAction {
    fn can_restore_in_place(&self) -> bool {
        let follows_status =
            [&APPROVE_RECOVERY, &FOLLOW_ALL_STATUS_ADVICE, &FOLLOW_URGENT_STATUS_ADVICE];
        matches!(self.row.data, EffectOnClusterData::RestoredInPlace)
            || follows_status.into_iter().any(|it| self.matches_definition(it))
            || (self.matches_definition(&ANNOTATE_CLUSTER)
                && self.annotation_key() == RESTORE_ANNOTATION)
    }

    fn needs(&self) -> Vec<Ability> {
        let mut needs = self.row.needs.to_vec();
        needs.extend(self.version_arg().map(Ability::RunEtcd));
        let yaml = self.yaml_argument().value();
        let is_in_namespace = NAMESPACED_KINDS.iter().any(|it| yaml["kind"] == *it)
            && yaml["metadata"]["namespace"].is_null();
        if self.matches_definition(&APPLY_MANIFEST) && !is_in_namespace {
            needs.push(Ability::ControlKubernetes);
        }
        match yaml["kind"].as_str() {
            Some("Certificate" | "Issuer") => needs.push(Ability::RunCertManager),
            None => needs.extend(spec_needs(yaml)),
            Some("EtcdCluster") => needs.extend(spec_needs(&yaml["spec"])),
            Some("EtcdBackup") => needs.extend(backup_needs(&yaml["spec"])),
            Some(_) => {}
        }
        needs
    }
}

impl Expectation {
    /// Every oracle needs [`UNSCRIPTED_NEED`], because only an unscripted scenario has oracles.
    fn needs(&self) -> Vec<Ability> {
        match self {
            Self::Oracle { oracle: Oracle::EditHasEffect(patch), .. } => spec_needs(patch.value()),
            _ => Vec::new(),
        }
    }
}

/// Returns what the fields of an EtcdCluster's spec, or of a patch for it, need.
fn spec_needs(spec: &Value) -> Vec<Ability> {
    let mut needs = Vec::new();
    // The operator rejects an invalid or unsupported version, and starts no pod for it.
    let version = spec
        .get("version")
        .and_then(|it| if it.is_null() { Some(DEFAULT_VERSION) } else { it.as_str() });
    needs.extend(version.and_then(|it| parse_version(it).ok()).map(Ability::RunEtcd));
    for settings in [&spec["backup"], &spec["bootstrap"]["restore"]] {
        if !settings.is_null() {
            needs.extend(backup_needs(settings));
        }
    }
    if !spec["tls"]["issuerRef"].is_null() {
        needs.push(Ability::RunCertManager);
    }
    needs
}

fn backup_needs(settings: &Value) -> impl Iterator<Item = Ability> + use<> {
    let uses_s3 = settings.to_string().contains(S3_HOST);
    [Ability::RunBackupPods].into_iter().chain(uses_s3.then_some(Ability::ServeS3))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::parse;

    fn needs_of(header: &str, lines: &str) -> Vec<String> {
        let text = format!(
            "{header}\ncluster demo: size 3, version 3.6.16\nstep \"a\"\ncreate the cluster\n{lines}"
        );
        let needs = parse(&text).expect("a scenario").needs().into_keys();
        needs.map(|it| it.to_string()).filter(|it| it != "run etcd 3.6.16").collect()
    }

    #[test]
    fn header_lines_that_only_tune_timing_need_nothing() {
        assert!(
            needs_of("network latency is up to 5ms\nKubernetes is 2 times slower", "").is_empty()
        );
        assert_eq!(
            needs_of("there are 5 worker nodes", ""),
            ["control the whole Kubernetes cluster"]
        );
    }

    #[test]
    fn only_a_manifest_outside_the_namespace_needs_the_whole_cluster() {
        let needs_cluster = |rest: &str| {
            let needs = needs_of("", &format!("apply {{apiVersion: v1, {rest}}}"));
            assert_eq!(needs.last(), Some(&Ability::OwnNamespace.to_string()));
            needs.contains(&Ability::ControlKubernetes.to_string())
        };
        assert!(!needs_cluster("kind: Secret, metadata: {name: a}"));
        assert!(needs_cluster("kind: Secret, metadata: {name: a, namespace: default}"));
        assert!(needs_cluster("kind: Namespace, metadata: {name: a}"));
    }

    #[test]
    fn only_a_generated_value_assumes_the_simulator() {
        let line = "patch the spec with {image: registry.example.org/etcd}";
        assert!(needs_of("", line).is_empty());
        assert!(needs_of("unscripted", line).contains(&Ability::ControlKubernetes.to_string()));
    }

    #[test]
    fn only_an_in_place_restore_from_the_backup_pvc_needs_two_volumes_in_one_pod() {
        let combines =
            |lines: &str| needs_of("", lines).contains(&Ability::CombineVolumes.to_string());
        let annotate = "set the annotation etcd.etcd.io/restore to \"1f/a\"";
        for restore in ["restore the cluster in place", "approve the pending request", annotate] {
            assert!(combines(&format!("back up the cluster\n{restore}")), "{restore}");
        }
        assert!(!combines(annotate));
        assert!(!combines(
            "back up the cluster\ndelete the cluster\nexpect only volumes are left within 1m"
        ));
    }

    #[test]
    fn a_patch_needs_what_its_fields_need() {
        let patch = |yaml| needs_of("", &format!("patch the spec with {yaml}"));
        assert_eq!(patch("{version: \"3.7.1\"}"), ["run etcd 3.7.1"]);
        assert_eq!(patch("{version: null}"), [format!("run etcd {DEFAULT_VERSION}")]);
        assert!(patch("{version: latest, backup: null, size: 5}").is_empty());
        assert_eq!(
            patch("{backup: {store: {s3: {endpoint: \"http://s3.test:9000\"}}}}"),
            ["run backup and restore pods", "serve the simulated S3 bucket"]
        );
    }
}
