//! The messages about volumes and defragmentation.

use super::round_down_to_one_significant_digit;
use crate::plan::text::display_storage_class;

pub(super) fn no_room_for_spare(why: &str) -> String {
    format!(
        "replacing the volumes needs one spare member, but {why}. Remove that obstacle, \
         or undo the change of spec.storage"
    )
}

pub(super) fn pvc_terminating(member: &str) -> String {
    format!(
        "the PVC of {member} was deleted, and its data lasts only as long as the pod, \
         so do not delete the pod. Once all voters are healthy, the operator will copy \
         the data to an extra member and then replace {member}"
    )
}

pub(super) fn replacing_volumes(left: usize, why: &str) -> String {
    format!(
        "replacing the members' volumes: {left} left to replace. The operator will \
         continue once {why}"
    )
}

pub(super) fn shrink_rejected(wanted: &str, has: &str, database: Option<i64>) -> String {
    match database {
        Some(bytes) => format!(
            "volumes of {wanted} were too small for the database, now about {} MiB. A volume \
         also needs room for the WAL and for defragmentation. Set spec.storage.size \
         back to {has}. To shrink the volumes later, delete keys, compact and \
         defragment, then lower the size again",
            round_down_to_one_significant_digit(bytes.unsigned_abs() >> 20)
        ),
        None => format!(
            "the spec asks for {wanted}, but the volumes have {has}. The operator does not \
         shrink them, because the difference may be unintended. Set spec.storage.size \
         to {has}. If you do want smaller volumes, wait until the cluster is Ready, \
         then lower the size again to confirm"
        ),
    }
}

pub(super) fn class_rejected(wanted: &str, has: &str) -> String {
    format!(
        "the spec asks for StorageClass {wanted}, but the volumes use {has}. The \
         operator does not migrate them, because the difference may be unintended. Set \
         spec.storage.storageClassName to {has}. If you do want to migrate, wait until \
         the cluster is Ready, then set {wanted} again to confirm",
        wanted = display_storage_class(wanted),
        has = display_storage_class(has)
    )
}

pub(super) fn defragmentation(member: &str, why: &str) -> String {
    format!("{member} will be defragmented once {why}")
}
