//! Authentication and authorization errors. Messages and codes match etcd's `api/v3rpc/rpctypes/error.go`.

use tonic::{Code, Status};

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AuthFailure {
    #[error("etcdserver: root user does not exist")]
    RootMissing,
    #[error("etcdserver: root user does not have root role")]
    RootWithoutRole,
    #[error("etcdserver: user name already exists")]
    UserExists,
    #[error("etcdserver: user name is empty")]
    NoUser,
    #[error("etcdserver: user name not found")]
    NoSuchUser,
    #[error("etcdserver: role name already exists")]
    RoleExists,
    #[error("etcdserver: role name not found")]
    NoSuchRole,
    #[error("etcdserver: role name is empty")]
    NoRole,
    #[error("etcdserver: authentication failed, invalid user ID or password")]
    LoginFailed,
    #[error("etcdserver: permission not given")]
    NoPermission,
    #[error("etcdserver: permission denied")]
    Denied,
    #[error("etcdserver: role is not granted to the user")]
    NotGiven,
    #[error("etcdserver: permission is not granted to the role")]
    NotGranted,
    #[error("etcdserver: authentication is not enabled")]
    NotEnabled,
    #[error("etcdserver: invalid auth token")]
    BadToken,
    #[error("etcdserver: invalid auth management")]
    BadChange,
    #[error("etcdserver: revision of auth store is old")]
    OldRevision,
}

impl AuthFailure {
    #[must_use]
    pub(crate) fn code(self) -> Code {
        use AuthFailure::*;
        match self {
            RootMissing | RootWithoutRole | UserExists | NoSuchUser | RoleExists | NoSuchRole
            | NotGiven | NotGranted | NotEnabled => Code::FailedPrecondition,
            NoUser | NoRole | LoginFailed | NoPermission | BadChange | OldRevision => {
                Code::InvalidArgument
            }
            Denied => Code::PermissionDenied,
            BadToken => Code::Unauthenticated,
        }
    }
}

impl From<AuthFailure> for Status {
    fn from(failure: AuthFailure) -> Self {
        Self::new(failure.code(), failure.to_string())
    }
}
