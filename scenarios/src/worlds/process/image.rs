//! Emulates the official etcd image with an etcd executable from this machine.
//!
//! An image can be pulled only if a local executable has exactly the version in the image's tag.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use simulator::kubernetes::runtime::{Container, StartFailed};

use super::{
    bind::{BindMount, path_under_container_root},
    etcd_binary::EtcdBinary,
    libraries,
};

pub(super) const ETCD_PATH: &str = "/usr/local/bin/etcd";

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

#[derive(Debug)]
pub(super) struct ImageRegistry(pub(super) Vec<EtcdBinary>);

impl ImageRegistry {
    /// Returns the etcd executable for an image reference, or `ErrImagePull`.
    pub(super) fn pull(&self, reference: &str) -> Result<&EtcdBinary, StartFailed> {
        let failed = |message| StartFailed { reason: "ErrImagePull".into(), message };
        let Some(version) = etcd_version(reference) else {
            return Err(failed(format!(
                "not modelled: --world process cannot run image \"{reference}\". Only etcd images \
                 with a version tag are supported"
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

/// Writes the image's files under `root`, with empty mount points for the executable and the devices.
pub(super) fn write_image_files(root: &Path) -> io::Result<()> {
    for folder in IMAGE_DIRS {
        fs::create_dir_all(root.join(folder))?;
    }
    for (file, content) in IMAGE_FILES {
        fs::write(root.join(file), content)?;
    }
    for place in HOST_DEVICES.into_iter().chain([ETCD_PATH]) {
        let place = path_under_container_root(root, place);
        fs::create_dir_all(place.parent().unwrap_or(root))?;
        fs::write(place, "")?;
    }
    Ok(())
}

/// Returns the bind mounts that a container needs to run `program`: the executable, its libraries and `/dev` files.
pub(super) fn required_bind_mounts(program: &Path) -> io::Result<Vec<BindMount>> {
    let shared = HOST_DEVICES.into_iter().chain(libraries::required_library_dirs(program)?);
    let shared = shared.map(|path| (PathBuf::from(path), path));
    let all = shared.chain([(program.to_owned(), ETCD_PATH)]);
    Ok(all
        .map(|(source, target)| BindMount { source, target: target.to_owned(), read_only: false })
        .collect())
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
