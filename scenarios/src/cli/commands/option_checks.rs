//! Rejects options that contradict each other or the selected `--world`.

use std::{fmt::Display, path::Path};

use super::{CommandResult, bad_input_error};
use crate::{report::run::WorldKind, worlds::kube::KubeOptions};

/// The `hint` of [`check_etcd_option`] for a command that has `--etcd-version`.
pub(super) const ETCD_VERSION_HINT: &str = ". With any other --world, use --etcd-version";

pub(super) fn reject_if(is_invalid: bool, reason: impl Display) -> CommandResult {
    if is_invalid { Err(bad_input_error(reason)) } else { Ok(()) }
}

pub(super) fn check_etcd_option(
    world: WorldKind,
    etcd: Option<&Path>,
    hint: &str,
) -> CommandResult {
    let reason = format!("--etcd (the etcd binary) requires `--world process`{hint}");
    reject_if(etcd.is_some() && world != WorldKind::Process, reason)
}

/// `has_adapter_option` says whether the command has `--adapter`, with which `--operator` is valid too.
pub(super) fn check_kube_options(
    world: WorldKind,
    kube: &KubeOptions,
    has_adapter_option: bool,
) -> CommandResult {
    let Some(option) = kube.to_arguments().into_iter().next() else { return Ok(()) };
    let or = if has_adapter_option && option == "--operator" { " or --adapter" } else { "" };
    reject_if(world != WorldKind::Kube, format!("{option} requires `--world kube`{or}"))
}
