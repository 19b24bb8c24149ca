//! An application that uses an EtcdUser's certificate and key prefix.
//!
//! It keeps using the last certificate it read, even after the EtcdUser and its Secret are deleted.

use std::time::Duration;

use etcd_client::{Client, Error};
use kube::{Api, api::DynamicObject};
use serde_json::json;
use tokio::time::timeout;
use tonic::Code;

use super::{
    Cluster, User,
    backups::{api, create},
    failed,
};
use crate::world::WorldFailed;

/// The name of the EtcdUser, which is also its key prefix.
const NAME: &str = "tenant";

/// A key inside the EtcdUser's prefix, and one outside it.
const OWN: &str = "tenant/own";
const OTHERS: &str = "scenarios/not-the-tenants";

/// The timeout for a test write.
const ANSWERS_WITHIN: Duration = Duration::from_secs(3);

/// The outcome of a test write to etcd.
#[derive(Debug, PartialEq, Eq)]
enum Said {
    Done,
    Denied,
    Else(String),
}

impl std::fmt::Display for Said {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Done => f.write_str("succeeded"),
            Self::Denied => f.write_str("was denied"),
            Self::Else(why) => write!(f, "failed ({why})"),
        }
    }
}

impl User {
    fn tenants(&self) -> Api<DynamicObject> {
        api(self.world.kube(), &self.namespace, "etcd.etcd.io", "EtcdUser")
    }

    pub(crate) async fn create_tenant(&self, cluster: &Cluster) -> Result<(), WorldFailed> {
        let user = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdUser", "metadata": {"name": NAME},
            "spec": {
                "clusterRef": {"name": cluster.name},
                "permissions": [{"prefix": format!("{NAME}/")}],
            },
        });
        create(&self.tenants(), user, "create the EtcdUser").await
    }

    pub(crate) async fn delete_tenant(&self) -> Result<(), WorldFailed> {
        let deleted = self.tenants().delete(NAME, &kube::api::DeleteParams::default()).await;
        deleted.map(drop).map_err(|error| failed("delete the EtcdUser", error))
    }

    /// Checks that the EtcdUser can write its own keys only if `admitted`, and never other keys. Returns the mismatch,
    /// if any.
    pub(crate) async fn missing_for_tenant(
        &self,
        admitted: bool,
    ) -> Result<Option<String>, WorldFailed> {
        let user = self.tenants().get_opt(NAME).await;
        let user = user.map_err(|error| failed("read the EtcdUser", error))?;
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
        let said = match self.endpoint.open_with(&secret).await {
            Ok(mut client) => (write(&mut client, OWN).await, write(&mut client, OTHERS).await),
            Err(why) => return Ok(Some(why)),
        };
        let wanted = if admitted { Said::Done } else { Said::Denied };
        let is_right = said == (wanted, Said::Denied);
        Ok((!is_right)
            .then(|| format!("the write of {OWN} {} and the write of {OTHERS} {}", said.0, said.1)))
    }
}

async fn write(client: &mut Client, key: &str) -> Said {
    match timeout(ANSWERS_WITHIN, client.put(key, "1", None)).await {
        Ok(Ok(_)) => Said::Done,
        Ok(Err(Error::GRpcStatus(status))) if status.code() == Code::PermissionDenied => {
            Said::Denied
        }
        Ok(Err(error)) => Said::Else(error.to_string()),
        Err(_) => Said::Else("timed out".to_owned()),
    }
}
