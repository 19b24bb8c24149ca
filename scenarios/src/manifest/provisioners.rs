//! The topology and speed of the volumes of common provisioners.
//!
//! `docs/harness/assess.md` has the source of each figure.

use std::time::Duration;

use serde_json::Value;
use simulator::kubernetes::{control_plane::VolumeTopology, object::Meta};

/// Parts of the names of provisioners whose volumes stay on one node.
const LOCAL: [&str; 10] = [
    "local",
    "no-provisioner",
    "hostpath",
    "host-path",
    "lvm",
    "zfs",
    "directpv",
    "rawfile",
    "lis.csi.aws.com",
    "/disks",
];

/// Parts of the names of provisioners whose volumes every node can mount.
const NETWORK: [&str; 12] = [
    "nfs",
    "efs.",
    "filestore",
    "file.csi.azure",
    "azure-file",
    "ceph",
    "rbd",
    "longhorn",
    "portworx",
    "pxd.",
    "gluster",
    "simulated.kubernetes.io/volumes",
];

/// Parts of the names of provisioners whose volumes stay in one zone, besides the [`CLOUD_DISKS`].
const ZONAL: [&str; 11] = [
    "cinder",
    "diskplugin.csi.alibabacloud.com",
    "dobs.csi.digitalocean.com",
    "csi.hetzner.cloud",
    "linodebs.csi.linode.com",
    "blockvolume.csi.oraclecloud.com",
    "csi.scaleway.com",
    "vpc.block.csi.ibm.io",
    "com.tencent.cloud.csi.cbs",
    "vsphere",
    "simulated.kubernetes.io/zonal-volumes",
];

struct CloudDisk {
    provisioners: &'static [&'static str],
    name: &'static str,
    mebibytes_per_second: u32,
    attach_secs: u64,
    /// The StorageClass parameter that sets another speed.
    speed_parameter: &'static str,
}

const EBS: CloudDisk = CloudDisk {
    provisioners: &["ebs.csi.aws.com", "ebs.csi.eks.amazonaws.com", "kubernetes.io/aws-ebs"],
    name: "EBS gp3",
    mebibytes_per_second: 125,
    attach_secs: 6,
    speed_parameter: "throughput",
};

const CLOUD_DISKS: [CloudDisk; 3] = [
    EBS,
    CloudDisk {
        provisioners: &["pd.csi.storage.gke.io", "kubernetes.io/gce-pd"],
        name: "a balanced Persistent Disk",
        mebibytes_per_second: 140,
        attach_secs: 5,
        speed_parameter: "provisioned-throughput-on-create",
    },
    CloudDisk {
        provisioners: &["disk.csi.azure.com", "kubernetes.io/azure-disk"],
        name: "an Azure Standard SSD",
        mebibytes_per_second: 57,
        attach_secs: 15,
        speed_parameter: "DiskMBpsReadWrite",
    },
];

/// How fast the members' volumes are. The default is for an unknown StorageClass.
#[derive(Clone, Debug)]
pub(crate) struct DiskTimings {
    pub(crate) mebibytes_per_second: u32,
    /// Where the speed comes from, such as `as for EBS gp3`.
    pub(crate) speed_source: String,
    pub(crate) attach: Duration,
    pub(crate) attach_source: String,
}

impl Default for DiskTimings {
    fn default() -> Self {
        EBS.timings()
    }
}

impl CloudDisk {
    fn of(class: &Value) -> Option<&'static Self> {
        CLOUD_DISKS.iter().find(|it| is_provisioned_by(class, it.provisioners))
    }

    fn timings(&self) -> DiskTimings {
        let source = format!("as for {}", self.name);
        DiskTimings {
            mebibytes_per_second: self.mebibytes_per_second,
            speed_source: source.clone(),
            attach: Duration::from_secs(self.attach_secs),
            attach_source: source,
        }
    }

    fn speed_in_parameters(&self, class: &Value) -> Option<u32> {
        let mut parameters = class["parameters"].as_object()?.iter();
        let (_, value) =
            parameters.find(|(key, _)| key.eq_ignore_ascii_case(self.speed_parameter))?;
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        text.trim_end_matches("Mi").parse().ok().filter(|it| (1..=65_536).contains(it))
    }
}

fn is_provisioned_by(class: &Value, name_parts: &[&str]) -> bool {
    let provisioner = class.text("/provisioner").to_lowercase();
    name_parts.iter().any(|it| provisioner.contains(it))
}

/// Returns `None` if the provisioner is unknown.
pub(super) fn known_topology(class: &Value) -> Option<VolumeTopology> {
    let mut parameters = class["parameters"].as_object().into_iter().flat_map(|it| it.values());
    let is_zone_redundant = parameters.any(|it| it.as_str().is_some_and(|it| it.ends_with("_ZRS")));
    if class["parameters"]["dataLocality"] == "strict-local" {
        Some(VolumeTopology::Node)
    } else if is_provisioned_by(class, &NETWORK) || is_zone_redundant {
        Some(VolumeTopology::Everywhere)
    } else if is_provisioned_by(class, &LOCAL) {
        Some(VolumeTopology::Node)
    } else {
        let is_zonal = CloudDisk::of(class).is_some() || is_provisioned_by(class, &ZONAL);
        is_zonal.then_some(VolumeTopology::Zone)
    }
}

/// An unknown provisioner gets the worst case, in which a volume is lost with its node.
pub(super) fn topology_of(class: &Value) -> VolumeTopology {
    known_topology(class).unwrap_or(VolumeTopology::Node)
}

pub(super) fn timings_of(class: &Value) -> DiskTimings {
    let disk = CloudDisk::of(class);
    let mut timings = disk.map(CloudDisk::timings).unwrap_or_default();
    if let Some(speed) = disk.and_then(|it| it.speed_in_parameters(class)) {
        timings.mebibytes_per_second = speed;
        timings.speed_source = format!("from StorageClass {}", class.name());
    }
    if topology_of(class) == VolumeTopology::Node {
        (timings.attach, timings.attach_source) = (Duration::ZERO, "as for local disks".to_owned());
    }
    timings
}
