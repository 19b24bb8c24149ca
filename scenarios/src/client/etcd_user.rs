//! Simulates an application that connects to etcd with an EtcdUser's certificate, to test the user's permissions.
//!
//! The application keeps using the last certificate that it read, even after the EtcdUser and its Secret are deleted.

use std::time::Duration;

use chaos::world::WorldResult;
use etcd_client::{Client, Error};
use serde_json::json;
use tokio::time::timeout;
use tonic::Code;

use super::{
    Cluster, KubeErrorContext, User, UserResult, backups::create_if_absent,
    manual_edits::ResourceType,
};

const ETCD_USERS: ResourceType = ("etcd.etcd.io", "v1alpha1", "EtcdUser", "etcdusers");

/// The name of the EtcdUser, which is also its key prefix.
const ETCD_USER_NAME: &str = "tenant";

/// A key inside the EtcdUser's prefix, which that user may write.
const KEY_INSIDE_USER_PREFIX: &str = "tenant/own";
const KEY_OUTSIDE_USER_PREFIX: &str = "scenarios/not-the-tenants";

const WRITE_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, PartialEq, Eq)]
enum WriteOutcome {
    Done,
    Denied,
    Failed(String),
}

impl std::fmt::Display for WriteOutcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Done => f.write_str("succeeded"),
            Self::Denied => f.write_str("was denied"),
            Self::Failed(why) => write!(f, "failed ({why})"),
        }
    }
}

impl User {
    pub(crate) async fn create_etcd_user(&self, cluster: &Cluster) -> WorldResult {
        // With authentication enabled, a certificate from a joined cluster's CA would name an unknown user.
        self.endpoint.set_client_certificate(None);
        *self.has_created_etcd_user.lock() = true;
        let user = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdUser", "metadata": {"name": ETCD_USER_NAME},
            "spec": {
                "clusterRef": {"name": cluster.name},
                "permissions": [{"prefix": format!("{ETCD_USER_NAME}/")}],
            },
        });
        create_if_absent(&self.api_for(ETCD_USERS), user, "create the EtcdUser").await
    }

    pub(crate) async fn delete_etcd_user(&self) -> WorldResult {
        self.delete_named(ETCD_USERS, ETCD_USER_NAME, "delete the EtcdUser").await
    }

    /// Tries two writes as the EtcdUser, and returns a message if a result is wrong. A write inside the user's key
    /// prefix must succeed if `expect_access` is true and fail otherwise. A write outside the prefix must always fail.
    pub(crate) async fn find_etcd_user_access_problem(
        &self,
        expect_access: bool,
    ) -> UserResult<Option<String>> {
        let user = self.api_for(ETCD_USERS).get_opt(ETCD_USER_NAME).await;
        let user = user.context("read the EtcdUser")?;
        let status = user.map(|user| user.data["status"].clone()).unwrap_or_default();
        if let Some(secret) = status["secretName"].as_str() {
            *self.etcd_user_secret.lock() = Some(secret.to_owned());
        }
        let Some(secret) = self.etcd_user_secret.lock().clone() else {
            let detail = match status.get("conditions") {
                Some(conditions) => format!("Its status conditions are {conditions}"),
                None => "The operator has not reported any status conditions for it".to_owned(),
            };
            return Ok(Some(format!("the EtcdUser has no certificate yet. {detail}")));
        };
        let mut client = match self.endpoint.connect_with_secret(&secret).await {
            Ok(client) => client,
            Err(why) => return Ok(Some(why)),
        };
        let own = try_write(&mut client, KEY_INSIDE_USER_PREFIX).await;
        let other = try_write(&mut client, KEY_OUTSIDE_USER_PREFIX).await;
        let expected = if expect_access { WriteOutcome::Done } else { WriteOutcome::Denied };
        let writes = [
            (KEY_INSIDE_USER_PREFIX, own, expected),
            (KEY_OUTSIDE_USER_PREFIX, other, WriteOutcome::Denied),
        ];
        let wrong = writes.into_iter().filter(|(_, actual, expected)| actual != expected);
        let wrong = wrong.map(|(key, actual, expected)| {
            let should = if expected == WriteOutcome::Done { "succeeded" } else { "been denied" };
            format!("the EtcdUser's write to {key} {actual}, but should have {should}")
        });
        Ok(wrong.reduce(|first, second| format!("{first}. Also, {second}")))
    }
}

async fn try_write(client: &mut Client, key: &str) -> WriteOutcome {
    use WriteOutcome::*;
    match timeout(WRITE_TIMEOUT, client.put(key, "1", None)).await {
        Ok(Ok(_)) => Done,
        Ok(Err(Error::GRpcStatus(status))) if status.code() == Code::PermissionDenied => Denied,
        Ok(Err(error)) => Failed(error.to_string()),
        Err(_) => Failed("timed out".to_owned()),
    }
}
