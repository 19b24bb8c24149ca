//! Checks TLS and authentication before joining an existing etcd cluster. Each error tells the user what to change.

use crate::{
    etcd::Member,
    observe::{JoinTargetCluster, PeerTlsProblem},
    validate::Desired,
};

/// Returns an error message if TLS or authentication settings would lock out the operator or clients in a join.
pub(super) fn find_client_access_problem(
    desired: &Desired,
    endpoints: &[String],
    target: &JoinTargetCluster,
) -> Option<String> {
    let has_certificates = desired.tls.as_ref().is_some_and(|it| it.client_certificates);
    let is_plaintext = endpoints.iter().any(|url| !url.trim().starts_with("https://"));
    let why = if target.authenticates && !target.access.is_root {
        "that cluster requires authentication. Set spec.bootstrap.join.secretRef to a Secret with \
         the credentials of a user with the root role. Alternatively, run `etcdctl auth disable`, \
         which lets every client read and write all keys"
    } else if target.authenticates && !has_certificates {
        "that cluster requires authentication, so the operator needs a client certificate for the \
         new members. Set spec.tls.clientCertificates to true"
    } else if target.access.issues_jwt == Some(true) && !uses_jwt_auth_tokens(desired) {
        // A member with simple tokens would also register each login there as a token that anyone can guess.
        "the existing members issue JWTs, which the new members would reject. Copy the existing \
         --auth-token flag to spec.options.flags, and mount the same key in the new members"
    } else if target.access.issues_jwt == Some(false) && uses_jwt_auth_tokens(desired) {
        "the existing members issue simple tokens (--auth-token=simple), but the new members \
         would accept only JWTs. Remove auth-token from spec.options.flags until the existing \
         members have left"
    } else if is_plaintext && !desired.allows_plaintext() {
        "the existing cluster's clients connect without TLS, which the new members would reject. \
         Set spec.tls.mode to Preferred until all clients use TLS, or to Disabled"
    } else {
        return None;
    };
    Some(why.to_owned())
}

/// Whether the `auth-token` flag in the spec makes etcd issue JWTs. Accepts both `auth-token` and `--auth-token`.
fn uses_jwt_auth_tokens(desired: &Desired) -> bool {
    let mut flags = desired.options.flags.iter();
    flags
        .any(|(name, value)| name.trim().ends_with("auth-token") && value.trim().starts_with("jwt"))
}

/// Returns why a new member could not connect to `member`. The caller prepends "member NAME" to the text.
pub(super) fn why_peer_is_inaccessible(
    desired: &Desired,
    target: &JoinTargetCluster,
    member: &Member,
) -> Option<String> {
    let identity = &desired.identity;
    let mut urls = member.peer_urls.iter();
    match urls.find(|url| url.starts_with("https://") != identity.secure_peers) {
        Some(url) if identity.secure_peers => {
            return Some(format!(
                "has a peer URL without TLS ({url}). Remove peer-ca.crt and peer-ca.key from the \
                 Secret in spec.bootstrap.join.secretRef, or switch all peer URLs to TLS"
            ));
        }
        Some(url) => {
            return Some(format!(
                "has a peer URL that uses TLS ({url}). Set spec.bootstrap.join.secretRef to a \
                 Secret with the peer CA as peer-ca.crt and, if you have it, the CA's key as \
                 peer-ca.key"
            ));
        }
        None => {}
    }
    let url = member.peer_urls.join(", ");
    Some(match target.access.peer_problems.get(&member.id)? {
        PeerTlsProblem::Untrusted(why) => format!(
            "failed the certificate check at {url}. Its certificate must name that host, and its \
             CA must be in peer-ca.crt of the Secret in spec.bootstrap.join.secretRef. The error \
             was: {why}"
        ),
        PeerTlsProblem::Rejected if target.access.has_peer_ca_key => format!(
            "rejects the new members' certificate at {url}. Its --peer-trusted-ca-file must \
             contain the peer CA from the Secret in spec.bootstrap.join.secretRef. Its \
             --peer-cert-allowed-cn and --peer-cert-allowed-hostname must be unset"
        ),
        PeerTlsProblem::Rejected => format!(
            "rejects the new members' certificate at {url}. If you have the existing peer CA's \
             key, add it as peer-ca.key to the Secret in spec.bootstrap.join.secretRef. If not, \
             make each existing member trust the new CA: append peer.crt of Secret {} to its \
             --peer-trusted-ca-file, and restart the members one at a time",
            identity.ca_secret_name()
        ),
        PeerTlsProblem::Unreachable(why) => format!(
            "does not answer the operator at {url} ({why}), so the peer certificates cannot be \
             checked. Allow connections from the operator to that port"
        ),
    })
}
