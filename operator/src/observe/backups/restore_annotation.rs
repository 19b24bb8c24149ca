//! Parses the `restore` annotation, which requests an in-place restore.

use jiff::Timestamp;

use crate::{cluster::identity::RESTORE_ANNOTATION, observe::parse_member_id};

/// An optional suffix of the `restore` annotation's value. With it, the operator does not back up the current data
/// before the restore.
const SKIP_PRE_RESTORE_BACKUP_SUFFIX: &str = "anyway";

/// Prefix of the optional timestamp in the `restore` annotation. The timestamp is the start of a cluster outage. If it
/// is given, the restore may run only during that outage.
pub(crate) const OUTAGE_START_TIME_PREFIX: &str = "outage-";

#[derive(Debug, PartialEq, Eq)]
pub(super) struct ParsedRestoreAnnotation<'a> {
    pub(super) backup: &'a str,
    pub(super) anyway: bool,
    /// If set, the restore request is valid only during the cluster outage that began at this time. The operator
    /// includes this time in the restore commands that it suggests, so that running one after the cluster has recovered
    /// cannot replace the data.
    pub(super) outage: Option<Timestamp>,
}

/// Parses `value`, the `restore` annotation. Returns `None` if the annotation names an etcd cluster ID other than
/// `cluster_id`. A restore changes the cluster ID, so the annotation of a completed restore also gives `None`.
pub(super) fn parse_restore_annotation<'a>(
    value: &'a str,
    cluster_id: &str,
) -> Option<Result<ParsedRestoreAnnotation<'a>, String>> {
    let parts: Vec<&str> = value.trim().split('/').map(str::trim).collect();
    let is_id = |text: &str| text.len() >= 8 && parse_member_id(text).is_some();
    // Report an upper-case, padded or shortened ID as invalid. Earlier builds ignored those, so accepting one could
    // start a forgotten restore.
    let is_own_id = |id: &str| {
        parse_member_id(id) == parse_member_id(cluster_id)
            || cluster_id.starts_with(&id.to_ascii_lowercase())
    };
    let time = |text: &str| text.strip_prefix(OUTAGE_START_TIME_PREFIX)?.parse::<Timestamp>().ok();
    match parts.as_slice() {
        [id, ..] if parts.len() > 1 && is_id(id) && !is_own_id(id) => None,
        [id, backup] if *id == cluster_id && !backup.is_empty() => {
            Some(Ok(ParsedRestoreAnnotation { backup, anyway: false, outage: None }))
        }
        [id, backup, SKIP_PRE_RESTORE_BACKUP_SUFFIX] if *id == cluster_id && !backup.is_empty() => {
            Some(Ok(ParsedRestoreAnnotation { backup, anyway: true, outage: None }))
        }
        [id, backup, SKIP_PRE_RESTORE_BACKUP_SUFFIX, outage]
            if *id == cluster_id && !backup.is_empty() && time(outage).is_some() =>
        {
            Some(Ok(ParsedRestoreAnnotation { backup, anyway: true, outage: time(outage) }))
        }
        _ => Some(Err(format!(
            "the annotation {RESTORE_ANNOTATION} has the invalid value {value:?}. Write \
             {cluster_id}/NAME, which starts with the etcd cluster ID. Replace NAME with the name \
             of an EtcdBackup, a revision such as @812344, a time such as @2026-12-20T10:03:00Z, \
             or @latest"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "9d3f0c1b2a4e5f60";

    #[test]
    fn request_applies_only_to_the_named_cluster() {
        let parsed =
            |anyway| Some(Ok(ParsedRestoreAnnotation { backup: "b", anyway, outage: None }));
        assert_eq!(parse_restore_annotation(&format!("{ID}/b"), ID), parsed(false));
        assert_eq!(parse_restore_annotation(&format!(" {ID}/b \n"), ID), parsed(false));
        assert_eq!(parse_restore_annotation(&format!("{ID}/b/anyway"), ID), parsed(true));
        let target =
            ParsedRestoreAnnotation { backup: "@2026-12-20T10:03:00Z", anyway: true, outage: None };
        let value = format!("{ID}/@2026-12-20T10:03:00Z/anyway");
        assert_eq!(parse_restore_annotation(&value, ID), Some(Ok(target)));
        let outage = "2026-12-20T10:03:00Z".parse().ok();
        let advised = ParsedRestoreAnnotation { backup: "b", anyway: true, outage };
        let value = format!("{ID}/b/anyway/outage-20261220T100300Z");
        assert_eq!(parse_restore_annotation(&value, ID), Some(Ok(advised)));
        assert_eq!(parse_restore_annotation("48c185c1b7d63837/b", ID), None, "used up");
        for wrong in ["b", "", "demo/b", ID, &format!("{ID}/"), &format!("{ID}/b/c")] {
            let result = parse_restore_annotation(wrong, ID).expect("a result");
            let message = result.expect_err("an invalid value");
            assert!(message.contains(&format!("Write {ID}/NAME")), "{message}");
        }
    }

    #[test]
    fn a_misspelt_cluster_id_is_reported() {
        for id in [ID.to_uppercase(), format!("0{ID}"), ID[..8].to_owned()] {
            let value = format!("{id}/b");
            assert!(matches!(parse_restore_annotation(&value, ID), Some(Err(_))), "{value}");
        }
    }
}
