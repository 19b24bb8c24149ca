//! The older wordings of sentences. Saved scenarios and adapters use them, so they still parse.

/// Older wordings of scenario lines that are still accepted, as `(current pattern, older pattern)`.
///
/// Both patterns must have the same placeholders in the same order.
static ALIASES: &[(&str, &str)] = &[
    // Heading
    ("inject the bug <name>", "an operator with the bug <name>"),
    ("volumes are node-local", "volumes on the nodes' own disks"),
    ("a tainted control plane node", "a control plane node that takes no pods"),
    (
        "a service mesh injects a sidecar into each new pod",
        "a mesh adds a container to each new pod",
    ),
    ("an admission policy rejects pods without an owner", "a policy refuses pods without an owner"),
    ("clock skew is up to <duration>", "node clocks are off by up to <duration>"),
    ("network latency is up to <duration>", "packets take up to <duration>"),
    (
        "the backup store takes <duration> per snapshot",
        "the store of backups takes <duration> per snapshot",
    ),
    // User actions
    ("recreate the cluster from its manifest", "create the cluster again from its manifest"),
    ("use a nonexistent image", "use an image that nobody has"),
    ("use a valid image again", "use the right image again"),
    ("require TLS for clients", "serve clients over TLS alone"),
    ("serve clients with and without TLS", "serve clients over TLS as well"),
    ("enable continuous backup every <duration>", "store every write within <duration>"),
    ("record a restore target", "note what the cluster has"),
    ("restore the cluster to the restore target", "restore the cluster to what was noted"),
    (
        "create the cluster from its continuous backup",
        "create the cluster from all that was stored",
    ),
    ("approve the pending request", "give the word that the status asks for"),
    ("save the approval command", "note the word that the status asks for"),
    ("run the saved approval command", "give the word that was noted"),
    ("delete the filler data", "delete what fills the database"),
    ("issue the certificate with cert-manager", "have cert-manager sign the certificate"),
    ("use a nonexistent cert-manager issuer", "name an issuer of cert-manager that is not there"),
    ("rotate the issuer's CA", "give the issuer another authority"),
    ("start an external etcd cluster of size <size>", "an etcd cluster of <size> runs already"),
    ("create the cluster by joining the external cluster", "create the cluster by joining it"),
    ("remove the external members", "let the others go"),
    ("add <size> external members", "add <size> members elsewhere"),
    ("resume the cluster", "end the pause"),
    ("require approval for restarts", "have restarts wait for approval"),
    ("request a rolling restart", "have all members restarted"),
    ("delete the PodDisruptionBudget by hand", "delete the disruption budget by hand"),
    ("delete the CA Secret", "delete the Secret of the certificate authority"),
    ("force-apply the original manifest", "apply the first manifest by force"),
    ("force-apply an invalid manifest", "apply a manifest with a mistake by force"),
    (
        "recreate the EtcdBackups without their status",
        "copy the EtcdBackups back without their status",
    ),
    (
        "set a pod quota equal to the cluster size",
        "allow no more pods than the cluster has members",
    ),
    ("remove the pod quota", "allow more pods again"),
    (
        "expose the pods through a custom Service",
        "lead clients to the pods by a label of their own",
    ),
    ("delete all PVCs", "delete all volume claims"),
    // Faults
    ("delete the pod and the PVC of <member>", "delete the pod and the volume of <member>"),
    ("delete the PVC of <member>", "delete the volume claim of <member>"),
    ("force-delete the PVC of <member>", "force-delete the volume claim of <member>"),
    ("wipe the data of <member>", "lose the data of <member>"),
    ("partition <member> for <duration>", "cut off <member> for <duration>"),
    ("drop traffic to <member> for <duration>", "cut what reaches <member> for <duration>"),
    ("drop traffic from <member> for <duration>", "cut what leaves <member> for <duration>"),
    (
        "partition <member> from <peer> for <duration>",
        "cut the link between <member> and <peer> for <duration>",
    ),
    (
        "power off the node of <member> for <duration>",
        "switch off the node of <member> for <duration>",
    ),
    (
        "keep the mounted files of <member> stale for <duration>",
        "leave old files with <member> for <duration>",
    ),
    ("cordon the node of <member> for <duration>", "close the node of <member> for <duration>"),
    (
        "replace the node of <member> after <duration>",
        "take away the node of <member> for <duration>",
    ),
    ("remove the node of <member> permanently", "remove the node of <member> for good"),
    (
        "run a second operator of another version for <duration>",
        "run an operator of another build beside ours for <duration>",
    ),
    ("stop the API server for <duration>", "take the API server away for <duration>"),
    (
        "let the API server reject writes for <duration>",
        "let the API server refuse writes for <duration>",
    ),
    (
        "let the API server reject some writes for <duration>",
        "let the API server refuse some writes for <duration>",
    ),
    ("let a webhook reject writes for <duration>", "let a webhook refuse writes for <duration>"),
    (
        "let the API server return conflicts for <duration>",
        "let the API server see conflicts for <duration>",
    ),
    ("drop API server responses for <duration>", "lose answers of the API server for <duration>"),
    ("stall the watches for <duration>", "silence the watches for <duration>"),
    ("stop the image registry for <duration>", "take the image registry away for <duration>"),
    ("stop the backup store for <duration>", "take the store of backups away for <duration>"),
    ("slow down the backup store for <duration>", "slow down the store of backups for <duration>"),
    (
        "let GitOps prune untracked objects for <duration>",
        "let a tool prune what is not in git for <duration>",
    ),
    ("lose an object in the backup store", "lose an object in the store of backups"),
    (
        "delay an object in the backup store for <duration>",
        "delay an object in the store of backups for <duration>",
    ),
    // Triggers
    ("when a pod is terminating : <fault>", "when a pod is going : <fault>"),
    // Expectations
    (
        "expect the status mentions <title> within <duration>",
        "expect the status names <title> within <duration>",
    ),
    (
        "expect the EtcdBackup mentions <title> within <duration>",
        "expect the EtcdBackup names <title> within <duration>",
    ),
    (
        "expect the restore target is archived within <duration>",
        "expect what was noted is stored within <duration>",
    ),
    ("expect the restore target is readable", "expect what was noted is readable"),
    ("expect the backed-up data is readable", "expect what was backed up is readable"),
    (
        "expect the EtcdUser can access only its keys within <duration>",
        "expect the EtcdUser reaches its keys alone within <duration>",
    ),
    (
        "expect the EtcdUser has no access within <duration>",
        "expect the EtcdUser reaches nothing within <duration>",
    ),
];

pub(crate) fn current_and_legacy_syntax_pairs() -> impl Iterator<Item = (&'static str, &'static str)>
{
    ALIASES.iter().copied()
}

/// Returns the older wording of `pattern`, or `pattern` itself if it was never reworded.
pub(crate) fn original_pattern(pattern: &'static str) -> &'static str {
    ALIASES.iter().find(|(current, _)| *current == pattern).map_or(pattern, |(_, older)| older)
}

/// Rewrites a scenario line in its older wording. For example, `resume the cluster` becomes `end the pause`. Returns
/// `None` if the line has no older wording.
pub(crate) fn sentence_in_older_wording(sentence: &str) -> Option<String> {
    let matches = current_and_legacy_syntax_pairs().filter_map(|(form, alias)| {
        Some((form.len(), rewrite_in_older_wording(sentence, form, alias)?))
    });
    // A slot matches any text, so the longest pattern is the right one.
    matches.max().map(|(_, text)| text)
}

/// Rewrites `sentence` in the wording of `older_pattern`, keeping its arguments. For example, `add 2 external members`
/// becomes `add 2 members elsewhere`.
///
/// Returns `None` if `sentence` does not match `current_pattern`.
fn rewrite_in_older_wording(
    sentence: &str,
    current_pattern: &'static str,
    older_pattern: &'static str,
) -> Option<String> {
    let literals = |pattern: &'static str| pattern.split(['<', '>']).step_by(2);
    let mut pairs = literals(current_pattern).zip(literals(older_pattern));
    let (from, to) = pairs.next()?;
    let (mut rest, mut text) = (sentence.strip_prefix(from)?, to.to_owned());
    for (from, to) in pairs {
        let (value, after) = if from.is_empty() { (rest, "") } else { rest.split_once(from)? };
        text.extend([value, to]);
        rest = after;
    }
    rest.is_empty().then_some(text)
}
