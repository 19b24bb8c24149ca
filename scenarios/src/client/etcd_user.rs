//! An application that uses an EtcdUser's certificate and key prefix.
//!
//! It keeps using the last certificate it read, even after the EtcdUser and its Secret are deleted.

use std::time::Duration;

use chaos::world::WorldOperationError;
use etcd_client::{Client, Error};
use kube::{Api, api::DynamicObject};
use serde_json::json;
use tokio::time::timeout;
use tonic::Code;

use super::{
    Cluster, User,
    backups::{create_if_absent, dynamic_api},
    kubernetes_error,
};

/// The name of the EtcdUser, which is also its key prefix.
const ETCD_USER_NAME: &str = "tenant";

/// A key inside the EtcdUser's prefix, and one outside it.
const PERMITTED_KEY: &str = "tenant/own";
const FORBIDDEN_KEY: &str = "scenarios/not-the-tenants";

/// The timeout for a test write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);

/// The outcome of a test write to etcd.
#[derive(Debug, PartialEq, Eq)]
enum WriteOutcome {
    Done,
    Denied,
    Else(String),
}

impl std::fmt::Display for WriteOutcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Done => f.write_str("succeeded"),
            Self::Denied => f.write_str("was denied"),
            Self::Else(why) => write!(f, "failed ({why})"),
        }
    }
}

impl User {
    fn etcd_users_api(&self) -> Api<DynamicObject> {
        dynamic_api(self.world.kube(), &self.namespace, "etcd.etcd.io", "EtcdUser")
    }

    pub(crate) async fn create_etcd_user(
        &self,
        cluster: &Cluster,
    ) -> Result<(), WorldOperationError> {
        let user = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdUser", "metadata": {"name": ETCD_USER_NAME},
            "spec": {
                "clusterRef": {"name": cluster.name},
                "permissions": [{"prefix": format!("{ETCD_USER_NAME}/")}],
            },
        });
        create_if_absent(&self.etcd_users_api(), user, "create the EtcdUser").await
    }

    pub(crate) async fn delete_etcd_user(&self) -> Result<(), WorldOperationError> {
        let deleted =
            self.etcd_users_api().delete(ETCD_USER_NAME, &kube::api::DeleteParams::default()).await;
        deleted.map(drop).map_err(|error| kubernetes_error("delete the EtcdUser", error))
    }

    /// Checks that the EtcdUser can write its own keys only if `admitted`, and never other keys. Returns the mismatch,
    /// if any.
    pub(crate) async fn check_etcd_user_access(
        &self,
        admitted: bool,
    ) -> Result<Option<String>, WorldOperationError> {
        let user = self.etcd_users_api().get_opt(ETCD_USER_NAME).await;
        let user = user.map_err(|error| kubernetes_error("read the EtcdUser", error))?;
        let secret = user.as_ref().and_then(|user| {
            let status = &user.data["status"];
            Some(status["secretName"].as_str()?.to_owned())
        });
        if let Some(secret) = secret {
            *self.tenant.lock() = Some(secret);
        }
        let Some(secret) = self.tenant.lock().clone() else {
            let told =
                user.map(|user| user.data["status"]["conditions"].clone()).unwrap_or_default();
            return Ok(Some(format!(
                "the EtcdUser has no certificate yet; its conditions: {told}"
            )));
        };
        let said = match self.endpoint.connect_with_secret(&secret).await {
            Ok(mut client) => (
                try_write(&mut client, PERMITTED_KEY).await,
                try_write(&mut client, FORBIDDEN_KEY).await,
            ),
            Err(why) => return Ok(Some(why)),
        };
        let wanted = if admitted { WriteOutcome::Done } else { WriteOutcome::Denied };
        let is_right = said == (wanted, WriteOutcome::Denied);
        Ok((!is_right).then(|| {
            format!(
                "the write of {PERMITTED_KEY} {} and the write of {FORBIDDEN_KEY} {}",
                said.0, said.1
            )
        }))
    }
}

async fn try_write(client: &mut Client, key: &str) -> WriteOutcome {
    match timeout(WRITE_TIMEOUT, client.put(key, "1", None)).await {
        Ok(Ok(_)) => WriteOutcome::Done,
        Ok(Err(Error::GRpcStatus(status))) if status.code() == Code::PermissionDenied => {
            WriteOutcome::Denied
        }
        Ok(Err(error)) => WriteOutcome::Else(error.to_string()),
        Err(_) => WriteOutcome::Else("timed out".to_owned()),
    }
}
