//! Encodes users and roles as rows of etcd's database, using the `authpb` messages.
//!
//! Login tokens are not stored, so they do not survive a restore. Unlike in etcd, passwords are stored unhashed.

use etcd_database::{AUTH_ENABLED_KEY, Row};
use prost::Message as _;

use super::{AuthStore, Permission, Role, User};

const AUTH_REVISION_KEY: &str = "authRevision";

#[derive(Clone, PartialEq, prost::Message)]
struct StoredUser {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    password: String,
    #[prost(string, repeated, tag = "3")]
    roles: Vec<String>,
    #[prost(message, optional, tag = "4")]
    options: Option<UserOptions>,
}

#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
struct UserOptions {
    #[prost(bool, tag = "1")]
    no_password: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
struct StoredRole {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, repeated, tag = "2")]
    permissions: Vec<Permission>,
}

fn new_bucket_row(key: &str, value: Vec<u8>) -> Row {
    Row { key: key.to_owned().into(), value: value.into() }
}

impl AuthStore {
    /// Returns the rows of the `auth` bucket: the enabled flag and the auth revision.
    pub(crate) fn auth_bucket_rows(&self) -> [Row; 2] {
        [
            new_bucket_row(AUTH_ENABLED_KEY, vec![self.enabled.into()]),
            new_bucket_row(AUTH_REVISION_KEY, self.revision().to_be_bytes().into()),
        ]
    }

    pub(crate) fn database_rows_for_users(&self) -> impl Iterator<Item = Row> {
        self.users.iter().map(|(name, user)| {
            let stored = StoredUser {
                name: name.clone(),
                password: user.password.clone().unwrap_or_default(),
                roles: user.roles.clone(),
                options: Some(UserOptions { no_password: user.password.is_none() }),
            };
            new_bucket_row(name, stored.encode_to_vec())
        })
    }

    pub(crate) fn role_rows(&self) -> impl Iterator<Item = Row> {
        self.roles.iter().map(|(name, role)| {
            let stored = StoredRole { name: name.clone(), permissions: role.permissions.clone() };
            new_bucket_row(name, stored.encode_to_vec())
        })
    }

    /// Decodes the rows of the `auth`, `authUsers` and `authRoles` buckets. Returns `None` if a row is malformed.
    pub(crate) fn from_rows(auth_rows: &[Row], users: &[Row], roles: &[Row]) -> Option<Self> {
        let mut auth = Self::default();
        for row in auth_rows {
            if row.key == AUTH_ENABLED_KEY {
                auth.enabled = *row.value == [1];
            } else if row.key == AUTH_REVISION_KEY {
                let revision = u64::from_be_bytes(row.value.as_ref().try_into().ok()?);
                auth.changes = revision.saturating_sub(1);
            }
        }
        for row in users {
            let stored = StoredUser::decode(row.value.clone()).ok()?;
            let no_password = stored.options.is_some_and(|it| it.no_password);
            let password = (!no_password).then_some(stored.password);
            auth.users.insert(stored.name, User { password, roles: stored.roles });
        }
        for row in roles {
            let stored = StoredRole::decode(row.value.clone()).ok()?;
            auth.roles.insert(stored.name, Role { permissions: stored.permissions });
        }
        Some(auth)
    }
}
