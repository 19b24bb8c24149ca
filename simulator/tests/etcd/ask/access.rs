//! The test script commands for etcd's Auth API: users, roles and permissions.

use etcd_client::proto::{
    PbAuthDisableRequest, PbAuthDisableResponse, PbAuthEnableRequest, PbAuthEnableResponse,
    PbAuthRoleAddRequest, PbAuthRoleAddResponse, PbAuthRoleDeleteRequest, PbAuthRoleDeleteResponse,
    PbAuthRoleGetRequest, PbAuthRoleGetResponse, PbAuthRoleGrantPermissionRequest,
    PbAuthRoleGrantPermissionResponse, PbAuthRoleListRequest, PbAuthRoleListResponse,
    PbAuthRoleRevokePermissionRequest, PbAuthRoleRevokePermissionResponse, PbAuthUserAddRequest,
    PbAuthUserAddResponse, PbAuthUserDeleteRequest, PbAuthUserDeleteResponse, PbAuthUserGetRequest,
    PbAuthUserGetResponse, PbAuthUserGrantRoleRequest, PbAuthUserGrantRoleResponse,
    PbAuthUserListRequest, PbAuthUserListResponse, PbAuthUserRevokeRoleRequest,
    PbAuthUserRevokeRoleResponse, PbAuthenticateRequest, PbAuthenticateResponse,
};

use super::{keys::after, told};
use crate::{arm::Arm, grpc::call, play::Play};

macro_rules! done {
    ($channel:expr, $path:literal, $ask:expr, $answer:ty) => {
        told(call($channel, concat!("/etcdserverpb.Auth/", $path), $ask).await, |_: $answer| {
            "done".to_owned()
        })
    };
}

pub(super) async fn ask<A: Arm>(play: &mut Play<'_, A>, words: &[&str], via: &str) -> String {
    let channel = play.channel(via);
    let text = |word: &str| word.to_owned();
    match words {
        ["user", ..] => run_user_command(play, words, via).await,
        ["role", ..] => run_role_command(play, words, via).await,
        ["auth", "enable"] => {
            let ask = PbAuthEnableRequest {};
            done!(channel, "AuthEnable", ask, PbAuthEnableResponse)
        }
        ["auth", "disable"] => {
            let ask = PbAuthDisableRequest {};
            done!(channel, "AuthDisable", ask, PbAuthDisableResponse)
        }
        ["login", name, password] => {
            let ask = PbAuthenticateRequest { name: text(name), password: text(password) };
            let answer = call(channel, "/etcdserverpb.Auth/Authenticate", ask).await;
            let mut token = None;
            let answer = told(answer, |answer: PbAuthenticateResponse| {
                token = Some(answer.token);
                "logged in".to_owned()
            });
            play.tokens.extend(token.map(|token| (text(name), token)));
            answer
        }
        _ => panic!("unknown script command: {}", words.join(" ")),
    }
}

async fn run_user_command<A: Arm>(play: &mut Play<'_, A>, words: &[&str], via: &str) -> String {
    let channel = play.channel(via);
    let text = |word: &str| word.to_owned();
    match words {
        ["user", "add", name, password] => {
            let ask = PbAuthUserAddRequest {
                name: text(name.trim_matches('\'')),
                password: text(password),
                ..PbAuthUserAddRequest::default()
            };
            done!(channel, "UserAdd", ask, PbAuthUserAddResponse)
        }
        ["user", "delete", name] => {
            let ask = PbAuthUserDeleteRequest { name: text(name) };
            done!(channel, "UserDelete", ask, PbAuthUserDeleteResponse)
        }
        ["user", "grant", user, role] => {
            let ask = PbAuthUserGrantRoleRequest { user: text(user), role: text(role) };
            done!(channel, "UserGrantRole", ask, PbAuthUserGrantRoleResponse)
        }
        ["user", "revoke", name, role] => {
            let ask = PbAuthUserRevokeRoleRequest { name: text(name), role: text(role) };
            done!(channel, "UserRevokeRole", ask, PbAuthUserRevokeRoleResponse)
        }
        ["user", "get", name] => {
            let ask = PbAuthUserGetRequest { name: text(name) };
            let answer = call(channel, "/etcdserverpb.Auth/UserGet", ask).await;
            told(answer, |it: PbAuthUserGetResponse| it.roles.join(","))
        }
        ["user", "list"] => {
            let ask = PbAuthUserListRequest {};
            let answer = call(channel, "/etcdserverpb.Auth/UserList", ask).await;
            told(answer, |it: PbAuthUserListResponse| it.users.join(","))
        }
        _ => panic!("unknown script command: {}", words.join(" ")),
    }
}

async fn run_role_command<A: Arm>(play: &mut Play<'_, A>, words: &[&str], via: &str) -> String {
    let channel = play.channel(via);
    let text = |word: &str| word.to_owned();
    match words {
        ["role", "add", name] => {
            let name = text(name.trim_matches('\''));
            let ask = PbAuthRoleAddRequest { name };
            done!(channel, "RoleAdd", ask, PbAuthRoleAddResponse)
        }
        ["role", "delete", role] => {
            let ask = PbAuthRoleDeleteRequest { role: text(role) };
            done!(channel, "RoleDelete", ask, PbAuthRoleDeleteResponse)
        }
        ["role", "get", role] => {
            let ask = PbAuthRoleGetRequest { role: text(role) };
            let answer = call(channel, "/etcdserverpb.Auth/RoleGet", ask).await;
            told(answer, |role: PbAuthRoleGetResponse| {
                let one = |it: &_| format!("{it:?}");
                role.perm.iter().map(one).collect::<Vec<_>>().join(", ")
            })
        }
        ["role", "list"] => {
            let ask = PbAuthRoleListRequest {};
            let answer = call(channel, "/etcdserverpb.Auth/RoleList", ask).await;
            told(answer, |it: PbAuthRoleListResponse| it.roles.join(","))
        }
        ["role", "grant", role, kind, keys] => {
            let mut ask = PbAuthRoleGrantPermissionRequest {
                name: text(role),
                perm: Some(Default::default()),
            };
            if let Some(permission) = &mut ask.perm {
                permission.perm_type = ["read", "write", "both"]
                    .iter()
                    .position(|it| it == kind)
                    .expect("the permission is read, write or both")
                    as i32;
                (permission.key, permission.range_end) = parse_key_range(keys);
            }
            let path = "/etcdserverpb.Auth/RoleGrantPermission";
            let answer = call(channel, path, ask).await;
            told(answer, |_: PbAuthRoleGrantPermissionResponse| text("done"))
        }
        ["role", "revoke", role, keys] => {
            let (key, range_end) = parse_key_range(keys);
            let ask = PbAuthRoleRevokePermissionRequest { role: text(role), key, range_end };
            let path = "/etcdserverpb.Auth/RoleRevokePermission";
            let answer = call(channel, path, ask).await;
            told(answer, |_: PbAuthRoleRevokePermissionResponse| text("done"))
        }
        _ => panic!("unknown script command: {}", words.join(" ")),
    }
}

/// Converts `KEY`, `PREFIX*` or `*` (all keys) to etcd's `key` and `range_end`.
fn parse_key_range(keys: &str) -> (Vec<u8>, Vec<u8>) {
    match keys.strip_suffix('*') {
        None => (keys.into(), Vec::new()),
        Some("") => (vec![0], vec![0]),
        Some(prefix) => (prefix.into(), after(prefix)),
    }
}
