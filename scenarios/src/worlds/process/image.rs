//! Emulates the images of etcd and the operator with executables from this machine.
//!
//! An etcd image can be pulled only if a local executable has exactly the version in the image's tag.

use std::{
    collections::BTreeSet,
    env, fs, io,
    path::{Path, PathBuf},
};

use simulator::{
    kubernetes::runtime::{Container, StartFailed},
    world::OPERATOR_IMAGE,
};

use super::{
    bind::{BindMount, path_under},
    etcd_binary::EtcdBinary,
    libraries,
};

pub(super) const ETCD_PATH: &str = "/usr/local/bin/etcd";

const ETCDUTL_PATH: &str = "/usr/local/bin/etcdutl";
const OPERATOR_PATH: &str = "/operator";

pub(super) const TERMINATION_LOG_PATH: &str = "/dev/termination-log";

pub(super) const WORKING_DIR: &str = "/var/lib/etcd/";

/// The environment variables that the etcd image sets. A container's `env` overrides them.
pub(super) const DEFAULT_ENV: [(&str, &str); 2] = [
    ("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"),
    ("SSL_CERT_FILE", "/etc/ssl/certs/ca-certificates.crt"),
];

const HOST_DEVICES: [&str; 4] = ["/dev/null", "/dev/zero", "/dev/random", "/dev/urandom"];

const IMAGE_DIRS: [&str; 4] = ["tmp", "var/etcd", "var/lib/etcd", "etc"];

const IMAGE_FILES: [(&str, &str); 3] = [
    (
        "etc/passwd",
        "root:x:0:0:root:/root:/sbin/nologin\nnonroot:x:65532:65532:nonroot:/home/nonroot:/sbin/nologin\n",
    ),
    ("etc/group", "root:x:0:\nnonroot:x:65532:\n"),
    ("etc/nsswitch.conf", "hosts: files dns\n"),
];

/// The executables of an image: the path of each on this machine, and in the container.
#[derive(Debug)]
pub(super) struct Image(pub(super) Vec<(PathBuf, &'static str)>);

/// Returns the `operator` binary beside this program, where Cargo and the release archive put it.
pub(in crate::worlds) fn operator_binary() -> Option<PathBuf> {
    Some(env::current_exe().ok()?.with_file_name("operator")).filter(|it| it.is_file())
}

#[derive(Debug)]
pub(super) struct ImageRegistry(pub(super) Vec<EtcdBinary>);

impl ImageRegistry {
    /// Returns the image for a reference, or `ErrImagePull`.
    pub(super) fn pull(&self, reference: &str) -> Result<Image, StartFailed> {
        if let Some(operator) = operator_binary().filter(|_| reference == OPERATOR_IMAGE) {
            return Ok(Image(vec![(operator, OPERATOR_PATH)]));
        }
        let etcd = self.find_etcd(reference)?;
        // The `registry.k8s.io` image does not contain `etcdutl`.
        let etcdutl = etcd.etcdutl().filter(|_| !reference.starts_with("registry.k8s.io/"));
        let etcdutl = etcdutl.map(|path| (path, ETCDUTL_PATH));
        Ok(Image([(etcd.path.clone(), ETCD_PATH)].into_iter().chain(etcdutl).collect()))
    }

    fn find_etcd(&self, reference: &str) -> Result<&EtcdBinary, StartFailed> {
        let failed = |message| StartFailed { reason: "ErrImagePull".into(), message };
        let Some(version) = etcd_version(reference) else {
            return Err(failed(format!(
                "not modelled: --world process cannot run image \"{reference}\". Only the \
                 operator's image and etcd images with a version tag are supported"
            )));
        };
        self.0.iter().find(|program| program.version == version).ok_or_else(|| {
            let available: Vec<_> = self.0.iter().map(ToString::to_string).collect();
            failed(format!(
                "failed to pull image \"{reference}\". --world process runs a local etcd binary \
                 instead of the image, but found only {}. Pass the path of etcd {version} with \
                 --etcd",
                available.join(", ")
            ))
        })
    }
}

/// Extracts the etcd version from a reference such as `quay.io/coreos/etcd:v3.5.21` or `registry.k8s.io/etcd:3.5.21-0`,
/// dropping the image build suffix.
fn etcd_version(image_reference: &str) -> Option<&str> {
    let name = image_reference.rsplit('/').next()?;
    let tag = name.split('@').next()?.strip_prefix("etcd:")?;
    let version = tag.strip_prefix('v').unwrap_or(tag);
    Some(match version.rsplit_once('-') {
        Some((plain, build)) if build.parse::<u32>().is_ok() => plain,
        _ => version,
    })
}

/// Returns the container's `command` followed by its `args`. If both are empty, returns the path of etcd. If only
/// `args` is set, its first element is the executable, because the official etcd image has no entrypoint.
pub(super) fn container_command_line(container: &Container) -> Vec<String> {
    let argv: Vec<_> = container.command.iter().chain(&container.args).cloned().collect();
    if argv.is_empty() { vec![ETCD_PATH.to_owned()] } else { argv }
}

impl Image {
    /// Writes the image's files under `root`. Returns the bind mounts that complete it: the executables, their libraries
    /// and the devices.
    pub(super) fn write_root_filesystem(&self, root: &Path) -> io::Result<Vec<BindMount>> {
        for folder in IMAGE_DIRS {
            fs::create_dir_all(root.join(folder))?;
        }
        for (file, content) in IMAGE_FILES {
            fs::write(root.join(file), content)?;
        }
        let executables = self.0.iter().map(|(_, place)| *place);
        for place in executables.chain(HOST_DEVICES).chain([TERMINATION_LOG_PATH]) {
            let place = path_under(root, place)?;
            fs::create_dir_all(place.parent().unwrap_or(root))?;
            fs::write(place, "")?;
        }
        let mut shared = BTreeSet::from(HOST_DEVICES);
        for (program, _) in &self.0 {
            shared.extend(libraries::required_library_dirs(program)?);
        }
        let all = shared.into_iter().map(|path| (path.into(), path)).chain(self.0.iter().cloned());
        let bind = |(source, target): (PathBuf, &str)| BindMount {
            source,
            target: target.to_owned(),
            read_only: !HOST_DEVICES.contains(&target),
        };
        Ok(all.map(bind).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn images() -> ImageRegistry {
        ImageRegistry(vec![EtcdBinary { path: "/bin/etcd".into(), version: "3.5.21".into() }])
    }

    #[test]
    fn reference_resolves_to_matching_binary() {
        for reference in [
            "quay.io/coreos/etcd:v3.5.21",
            "gcr.io/etcd-development/etcd:v3.5.21",
            "registry.k8s.io/etcd:3.5.21-0",
            "localhost:5000/etcd:v3.5.21",
            "etcd:v3.5.21@sha256:abc",
        ] {
            assert!(images().pull(reference).is_ok(), "{reference}");
        }
    }

    #[test]
    fn missing_version_error_lists_available_ones() {
        let failed = images().pull("quay.io/coreos/etcd:v3.6.16").unwrap_err();
        assert_eq!(failed.reason, "ErrImagePull");
        assert!(failed.message.contains("etcd 3.5.21 (/bin/etcd)"), "{failed}");
        let failed = images().pull("quay.io/coreos/etcd:v3.5.21-rc.0").unwrap_err();
        assert!(failed.message.contains("3.5.21-rc.0"), "{failed}");
    }

    #[test]
    fn non_etcd_image_is_not_modelled() {
        for reference in ["busybox:1.36", "etcd", "quay.io/coreos/etcdctl:v3.5.21"] {
            let failed = images().pull(reference).unwrap_err();
            assert!(failed.message.contains("not modelled"), "{failed}");
        }
    }

    #[test]
    fn args_alone_replace_default_command() {
        let mut container = Container {
            name: "etcd".into(),
            image: String::new(),
            command: Vec::new(),
            args: Vec::new(),
            env: BTreeMap::new(),
            mounts: BTreeMap::new(),
        };
        assert_eq!(container_command_line(&container), [ETCD_PATH]);
        container.args = vec!["--name=a".into()];
        assert_eq!(container_command_line(&container), ["--name=a"]);
        container.command = vec!["etcd".into()];
        assert_eq!(container_command_line(&container), ["etcd", "--name=a"]);
    }
}
