//! Every "not now", as data.
//!
//! Owns: the reasons for which the planner waits; each becomes the condition and the log line.
//! Always holds: a reason is stable, a message says what is waited for and what helps. All that is told of one is in its
//! arm of `told`.

use std::fmt;

use jiff::Timestamp;

use super::{Loss, Refusal};
use crate::{
    api::FENCED,
    etcd::WANTS_LOGIN,
    identity::{START_EMPTY_ANNOTATION, USE_VOLUMES_ANNOTATION},
    observe::{EarlierCluster, Stranger},
    version::{EtcdVersion, PathRefused},
};

/// What is told of a restore, before its trouble in brackets.
const RESTORED: &str = "the backup is being restored";
/// The same where that is more than the usual course.
const NOT_RESTORED: &str = "the backup is not restored yet";

/// What stands in the way.
#[expect(missing_docs, reason = "the messages in `told` say what most fields are")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// The volumes of the first members are being seeded, or those members are starting.
    FirstMembers { answering: usize, wanted: u32, trouble: Option<String> },
    /// The data of a backup is on its way to the first member. It is a fault where that is more than the usual course.
    Restoring { trouble: Option<String>, fault: bool },
    /// The user wants a backup in place of what the cluster has, and that cannot be yet. It is a fault where he has to do
    /// something.
    RestorePending { why: String, fault: bool },
    /// No majority answers. There is advice once it has lasted.
    MembershipUnknown { why: String, trouble: Option<String>, advice: Option<String> },
    /// No majority will ever answer again.
    QuorumLost { loss: Loss, advice: String },
    /// The cluster is being started anew from one survivor.
    Recovering { member: String, trouble: Option<String> },
    /// A learner's pod is starting.
    LearnerStarting { member: String, trouble: Option<String> },
    /// A learner lacks entries of the log.
    LearnerBehind { member: String, entries: u64 },
    /// The gate refused.
    QuorumAtRisk { step: String, refusal: Refusal },
    /// What is left of an earlier member, a pod or a volume, must go first.
    Leftovers { member: String, what: &'static str },
    /// A member's volume goes with its pod, so the pod is left alone.
    VolumeGoing { member: String },
    /// At the wanted size, but one does not answer.
    VoterUnhealthy { member: String, why: String },
    /// A member is stopped on demand. Nobody joins or leaves meanwhile: its volume would go with it.
    Fenced { member: String, is_resized: bool },
    /// A member that is to be stopped goes on.
    NotFenced { member: String, why: String },
    /// Members are restarted one by one, and the next is not due yet.
    Rollout {
        /// From which version to which, if that is what changes.
        change: Option<(String, String)>,
        done: usize,
        total: usize,
        next: String,
        /// Whether the user has asked for it, and nothing is outdated.
        asked: bool,
        why: String,
    },
    /// Healthy members are to be left alone until a window opens, or the user approves.
    OutsideWindow {
        what: String,
        opens: Option<Timestamp>,
        word: String,
        /// An approval that is no time.
        unread: Option<String>,
        /// Whether the spec asks for it.
        is_edited: bool,
    },
    /// A member's database is to be written anew, and it is not its time yet.
    Defragmentation { member: String, why: String },
    /// The version in the spec is one that etcd cannot go to.
    VersionRefused(PathRefused),
    /// Something else in the spec cannot be followed.
    SpecRefused { why: String },
    /// Volumes are larger than wanted.
    VolumeShrinkRefused { wanted: String, has: String },
    /// Volumes are of another StorageClass.
    StorageClassRefused { wanted: String, has: String },
    /// A newer release of the operator makes the pods of this cluster.
    NewerOperator,
    /// Pods are stopping for size 0.
    Stopping,
    /// A member here has an address that this operator did not give it.
    ForeignMember { peer_urls: Vec<String> },
    /// The cluster that is to be joined cannot be.
    JoinRefused { endpoints: String, why: String },
    /// It can, and is from now on.
    Joining { cluster: u64, others: String },
    /// It was joined, and those who were there before have not left.
    OthersStay {
        others: String,
        word: String,
        /// Whether a member here has a vote.
        votes: bool,
        /// Whether the others could go on without those here.
        alone: bool,
    },
    /// Somebody has added members that he runs himself.
    OtherMembers { others: String, word: String },
    /// All members here are to leave, and too few would stay.
    OthersTooFew { others: usize, ours: usize },
    /// The pods belong to another etcd cluster than the one in the status.
    OtherCluster { expected: String, found: String },
    /// An object that the cluster needs is there already, and belongs to somebody else.
    NotOurs(Stranger),
    /// Volumes of an earlier cluster of this name are there, and maybe of others before it.
    EarlierCluster {
        name: String,
        namespace: String,
        earlier: EarlierCluster,
        others: Vec<EarlierCluster>,
        size: u32,
    },
    /// They are to be this one's, and are not yet.
    VolumesNotTaken { name: String, why: String },
    /// Authentication is on, and the operator has no login.
    LoginRequired,
    /// Kubernetes does not take what the spec asks for.
    KubernetesRefuses { what: String, why: String },
}

/// What kind of wait it is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A step of the normal course.
    Step,
    /// The same, and it ends once a member has its pod.
    Start,
    /// A fault that may end once a member has its pod.
    Sick,
    /// Something needs attention.
    Fault,
    /// All is well, and what is left to do has its time.
    Scheduled,
    /// Only the spec asks for what cannot be, and the cluster stays as it is.
    Refused,
}

impl Waiting {
    /// A stable word for conditions and metrics.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        self.told(|_| ()).0
    }

    /// Whether this is a fault to be reported as such, not a step of the normal course.
    #[must_use]
    pub fn is_fault(&self) -> bool {
        matches!(self.told(|_| ()).1, Kind::Sick | Kind::Fault | Kind::Refused)
    }

    /// Whether only the spec asks for what cannot be, and the cluster stays as it is.
    #[must_use]
    pub fn is_for_good(&self) -> bool {
        self.told(|_| ()).1 == Kind::Refused
    }

    /// Whether all is well, and what is left to do has its time.
    #[must_use]
    pub fn is_scheduled(&self) -> bool {
        self.told(|_| ()).1 == Kind::Scheduled
    }

    /// Whether it ends once a member has its pod.
    pub(crate) fn is_for_a_pod(&self) -> bool {
        matches!(self.told(|_| ()).1, Kind::Start | Kind::Sick)
    }

    /// All that is told of each: its stable word, what kind of wait it is, and what `write` makes of its message. Most who
    /// ask want no message.
    #[expect(clippy::too_many_lines, reason = "one arm for each reason")]
    fn told<T>(&self, write: impl FnOnce(fmt::Arguments<'_>) -> T) -> (&'static str, Kind, T) {
        macro_rules! words {
            ($($words:tt)*) => { write(format_args!($($words)*)) };
        }
        let fault_if = |fault: &bool| if *fault { Kind::Fault } else { Kind::Step };
        match self {
            Self::FirstMembers { answering, wanted, trouble } => (
                "FirstMembersStarting",
                Kind::Start,
                words!("{answering} of the first {wanted} members answer{}", because(trouble)),
            ),
            Self::Restoring { trouble, fault } => {
                let what = if *fault { NOT_RESTORED } else { RESTORED };
                ("Restoring", fault_if(fault), words!("{what}{}", because(trouble)))
            }
            Self::RestorePending { why, fault } => (
                "RestorePending",
                fault_if(fault),
                words!("the cluster goes on as it is, and is not restored yet: {why}"),
            ),
            Self::MembershipUnknown { why, trouble, advice } => (
                "MembershipUnknown",
                Kind::Fault,
                words!(
                    "no majority of members answers, so nothing is changed until one does: {why}{}{}",
                    because(trouble),
                    advice.as_ref().map_or_else(String::new, |advice| format!("; {advice}"))
                ),
            ),
            Self::QuorumLost { loss, advice } => {
                ("QuorumLost", Kind::Fault, words!("quorum is lost for good: {loss}; {advice}"))
            }
            Self::Recovering { member, trouble } => (
                "Recovering",
                Kind::Fault,
                words!(
                    "recovering lost quorum from {member}, as requested by the annotation{}",
                    because(trouble)
                ),
            ),
            Self::LearnerStarting { member, trouble } => (
                "LearnerStarting",
                Kind::Start,
                words!("learner {member} has not started yet{}", because(trouble)),
            ),
            Self::LearnerBehind { member, entries } => {
                let entries = rounded(*entries);
                let message =
                    words!("learner {member} is about {entries} log entries behind the leader");
                ("LearnerBehind", Kind::Step, message)
            }
            Self::QuorumAtRisk { step, refusal } => {
                ("QuorumAtRisk", Kind::Fault, words!("not safe to {step}: {refusal}"))
            }
            Self::Leftovers { member, what } => (
                "WaitingForCleanup",
                Kind::Step,
                words!("the {what} of an earlier {member} is still being deleted"),
            ),
            Self::VolumeGoing { member } => (
                "VolumeClaimTerminating",
                Kind::Fault,
                words!(
                    "the volume claim of {member} was deleted, and its data goes with its pod: do not delete the pod; another member is added first, then this one is replaced"
                ),
            ),
            Self::VoterUnhealthy { member, why } => {
                ("MemberUnhealthy", Kind::Sick, words!("member {member} is not healthy: {why}"))
            }
            Self::Rollout { next, asked: true, why, .. } => {
                let message = words!("restarting {next} as its annotation asks for, once {why}");
                ("RollingOut", Kind::Step, message)
            }
            Self::OutsideWindow { what, opens, word, unread, .. } => (
                "OutsideWindow",
                Kind::Scheduled,
                words!(
                    "{what} waits for {}; to have it done now: {word}{}",
                    match opens {
                        Some(opens) => format!("the maintenance window that opens at {opens}"),
                        None => "your approval, since no maintenance window will open".to_owned(),
                    },
                    match unread {
                        Some(word) => format!(" (the one of now has {word:?}, which is no time)"),
                        None => String::new(),
                    }
                ),
            ),
            Self::Rollout { change, done, total, next, why, .. } => {
                let what = rollout_of(change.as_ref());
                let message = words!("{what}: {done} of {total} done, {next} is next once {why}");
                ("RollingOut", Kind::Step, message)
            }
            Self::Defragmentation { member, why } => (
                "DefragmentationPending",
                Kind::Step,
                words!("the database of {member} is defragmented once {why}"),
            ),
            Self::VersionRefused(refused) => (refused.reason(), Kind::Refused, words!("{refused}")),
            Self::SpecRefused { why } => ("InvalidSpec", Kind::Refused, words!("{why}")),
            Self::VolumeShrinkRefused { wanted, has } => (
                "VolumeShrinkRefused",
                Kind::Refused,
                words!(
                    "volumes do not shrink: they have {has} and {wanted} is wanted; set spec.storage.size to {has} or more"
                ),
            ),
            Self::StorageClassRefused { wanted, has } => (
                "StorageClassRefused",
                Kind::Refused,
                words!(
                    "volumes do not move between StorageClasses: they have {has} and {wanted} is wanted; set spec.storage.storageClassName to {has}"
                ),
            ),
            Self::Fenced { member, is_resized } => {
                let size =
                    if *is_resized { ", and the cluster keeps its size meanwhile" } else { "" };
                let message = words!(
                    "{member} is stopped, since the annotation {FENCED} names it{size}; take it out there to start it again"
                );
                ("Fenced", Kind::Fault, message)
            }
            Self::NotFenced { member, why } => (
                "FencingRefused",
                Kind::Refused,
                words!("{member} is not stopped, although the annotation {FENCED} names it: {why}"),
            ),
            Self::NewerOperator => (
                "ManagedByNewerOperator",
                Kind::Step,
                words!(
                    "the pods of this cluster were rendered by a newer release of the operator: this one looks after the members and leaves the pod template as it is; stop the older operator, or remove the annotation etcd.etcd.io/rendering from the StatefulSet to go back to it"
                ),
            ),
            Self::Stopping => {
                ("Stopping", Kind::Step, words!("pods are stopping, volumes are kept"))
            }
            Self::ForeignMember { peer_urls } => (
                "ForeignMember",
                Kind::Fault,
                words!(
                    "a member that runs here has peer URLs that this operator did not give it, {peer_urls:?}, or two have the same: remove it with `etcdctl member remove`, and it is added anew"
                ),
            ),
            Self::JoinRefused { endpoints, why } => (
                "JoinRefused",
                Kind::Fault,
                words!(
                    "the cluster at {endpoints} is not joined yet, and nothing is changed there: {why}"
                ),
            ),
            Self::Joining { cluster, others } => {
                ("Joining", Kind::Step, words!("joins cluster {cluster:x} of {others}"))
            }
            Self::OthersStay { others, word, votes: true, alone } => (
                "OthersStay",
                Kind::Step,
                words!(
                    "the members here have joined{}. Lead clients here, see to it that nobody starts {others} anew, and have them leave: {word}",
                    if *alone { ", and the others can go on without them" } else { "" }
                ),
            ),
            Self::OthersStay { others, word, votes: false, .. } => (
                "OthersStay",
                Kind::Step,
                words!(
                    "the member here has all data, and takes requests only once {others} may leave. See to it that nobody starts that anew, have it leave: {word}, and lead clients here right after"
                ),
            ),
            Self::OtherMembers { others, word } => (
                "OtherMembers",
                Kind::Fault,
                words!(
                    "the cluster has members that somebody else runs ({others}): they count, and are left alone. To leave the cluster to them, set spec.size to 0. If they are not to be there, have them leave: {word}"
                ),
            ),
            Self::OthersTooFew { others, ours } => (
                "OthersTooFew",
                Kind::Fault,
                words!(
                    "spec.size is 0, and members that somebody else runs have votes, so all members here would leave them the cluster; but they are {others}, and {ours} leave: add as many there, or have these leave by the condition of the EtcdCluster that runs them. To stop the cluster instead, set spec.size to {ours} again, and have them leave first"
                ),
            ),
            Self::OtherCluster { expected, found } => (
                "ClusterIDMismatch",
                Kind::Fault,
                words!(
                    "the pods form cluster {found}, but this resource is about cluster {expected}: nothing is changed; restore the right volumes, or create an EtcdCluster of another name for a new cluster"
                ),
            ),
            Self::NotOurs(Stranger { kind, name, owner }) => (
                if kind == "StatefulSet" { "StatefulSetNotOwned" } else { "ObjectNotOwned" },
                Kind::Refused,
                words!(
                    "a {kind} named {name} exists and belongs to {owner}: it is left as it is, and nothing is made beside it; give this EtcdCluster another name"
                ),
            ),
            Self::EarlierCluster { name, namespace, earlier, others, size } => (
                "EarlierClusterKept",
                Kind::Fault,
                words!("{}", choice_of_volumes(name, namespace, earlier, others, *size)),
            ),
            Self::VolumesNotTaken { name, why } => (
                "EarlierClusterKept",
                Kind::Fault,
                words!("{name} is to go on with the volumes of an earlier one: {why}"),
            ),
            Self::LoginRequired => (
                "LoginRequired",
                Kind::Fault,
                words!(
                    "{WANTS_LOGIN}: the cluster serves, and cannot be scaled, upgraded or repaired; for such a change, `etcdctl auth disable` and enable it again afterwards"
                ),
            ),
            Self::KubernetesRefuses { what, why } => (
                "KubernetesRefuses",
                Kind::Fault,
                words!(
                    "Kubernetes refuses to {what}: {why}; change the spec, or the rule that forbids it"
                ),
            ),
        }
    }
}

impl fmt::Display for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.told(|message| f.write_fmt(message)).2
    }
}

fn because(trouble: &Option<String>) -> String {
    trouble.as_ref().map_or_else(String::new, |trouble| format!(" ({trouble})"))
}

/// What members are restarted for.
pub(super) fn rollout_of(change: Option<&(String, String)>) -> String {
    let Some((from, to)) = change else {
        return "rolling out the changed spec".to_owned();
    };
    let read = |text: &String| text.parse::<EtcdVersion>().ok();
    let verb = if read(to) < read(from) { "downgrading" } else { "upgrading" };
    let caution = read(to).and_then(EtcdVersion::caution).map(str::to_owned);
    format!("{verb} from {from} to {to}{}", because(&caution))
}

/// The two ways on for a cluster that finds volumes of an earlier one.
fn choice_of_volumes(
    name: &str,
    namespace: &str,
    EarlierCluster { uid, claims }: &EarlierCluster,
    others: &[EarlierCluster],
    size: u32,
) -> String {
    let all = claims.len();
    let fewer =
        format!(" Set spec.size to {all} before: with {size}, the others are deleted later.");
    let fewer = if u32::try_from(all).is_ok_and(|all| all > size) { &fewer } else { "" };
    let claims = claims.join(", ");
    let others = others.iter().map(|EarlierCluster { uid, claims }| {
        let claims = claims.join(", ");
        format!("; those of one before it are there too, with the UID {uid} ({claims})")
    });
    format!(
        "volumes of an earlier {name} are there ({claims}), and this one would begin without what is on them, also where it begins with a backup: nothing is changed. To go on with them: `kubectl annotate etcdcluster {name} -n {namespace} --overwrite {USE_VOLUMES_ANNOTATION}={uid}`.{fewer} To begin without them: `kubectl annotate etcdcluster {name} -n {namespace} --overwrite {START_EMPTY_ANNOTATION}={uid}`, and they are kept{}",
        others.collect::<String>()
    )
}

/// To one digit: a number that changes with every look would be written with every look.
fn rounded(number: u64) -> u64 {
    let mut unit: u64 = 1;
    while number / unit >= 10 {
        unit *= 10;
    }
    number / unit * unit
}
