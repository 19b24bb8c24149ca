//! etcd's gRPC JSON gateway. Only the member list is modelled, because scripts in pods use it.
//!
//! As in protobuf's JSON mapping, 64-bit integers are strings, and empty or false fields are omitted.

use http::StatusCode;
use serde_json::{Value, json};

use crate::member::Member;

pub(super) fn handle_gateway_call(member: &Member, call: &str) -> (StatusCode, String) {
    if call != "cluster/member/list" {
        return (StatusCode::NOT_IMPLEMENTED, format!("not modelled: POST /v3/{call}\n"));
    }
    if member.is_learner() {
        let error = json!({"code": 14, "message": "etcdserver: rpc not supported for learner"});
        return (StatusCode::SERVICE_UNAVAILABLE, error.to_string());
    }
    let members = member.state().members.list().into_iter().map(|it| {
        let fields = [
            ("ID", json!(it.id.to_string())),
            ("name", json!(it.name)),
            ("peerURLs", json!(it.peer_ur_ls)),
            ("clientURLs", json!(it.client_ur_ls)),
            ("isLearner", json!(it.is_learner)),
        ];
        let nothing = [json!(""), json!([]), json!(false)];
        fields.into_iter().filter(|(_, value)| !nothing.contains(value)).collect::<Value>()
    });
    let header = json!({
        "cluster_id": member.state().cluster.to_string(),
        "member_id": member.id().to_string(),
        "raft_term": member.term().to_string(),
    });
    (StatusCode::OK, json!({"header": header, "members": members.collect::<Value>()}).to_string())
}
