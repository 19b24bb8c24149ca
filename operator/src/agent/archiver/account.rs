//! Notices that the store's Secret names another Azure storage account.
//!
//! The environment keeps the account from the container's start, so the change log would stay there while full backups
//! go to the new one. The kubelet does update the mounted Secret, and a restarted container gets the new values.

use std::time::Duration;

use object_store::{ObjectStoreExt, path::Path};
use tokio::time::sleep;

use crate::{
    agent::{AgentContext, protocol::STORE_SECRET_MOUNT, store::trimmed_non_empty},
    api::AZURE_ACCOUNT_KEY,
};

const ACCOUNT_CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// Completes once the mounted Secret has another account than the environment. Never completes for other stores.
pub(super) async fn wait_for_other_account(context: &AgentContext) {
    let used = context.variables.get(AZURE_ACCOUNT_KEY).map(String::as_str);
    let Some(used) = trimmed_non_empty(used) else { return std::future::pending().await };
    loop {
        sleep(ACCOUNT_CHECK_INTERVAL).await;
        let mounted = read_mounted_account(context).await;
        if trimmed_non_empty(mounted.as_deref()).is_some_and(|it| it != used) {
            return;
        }
    }
}

async fn read_mounted_account(context: &AgentContext) -> Option<String> {
    let folder = (context.folder)(STORE_SECRET_MOUNT).ok()?;
    let file = folder.get(&Path::from(AZURE_ACCOUNT_KEY)).await.ok()?;
    String::from_utf8(file.bytes().await.ok()?.to_vec()).ok()
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, sync::Arc};

    use tokio::time::timeout;

    use super::*;
    use crate::agent::{
        fixtures::{agent_context, memory_store, put_text_file},
        production_http_client,
    };

    #[tokio::test(start_paused = true)]
    async fn only_another_account_in_the_mounted_secret_ends_the_wait() {
        let http = production_http_client(&BTreeMap::new()).expect("a client");
        let variables = [(AZURE_ACCOUNT_KEY.to_owned(), "old".to_owned())].into();
        let (secret, mut context) = (memory_store(), agent_context(http, variables));
        let mounted = Arc::clone(&secret);
        context.folder = Arc::new(move |_| Ok(Arc::clone(&mounted)));
        for (account, has_changed) in [("", false), ("old\n", false), ("new", true)] {
            put_text_file(&secret, &Path::from(AZURE_ACCOUNT_KEY), account).await;
            let ended = timeout(ACCOUNT_CHECK_INTERVAL * 3, wait_for_other_account(&context)).await;
            assert_eq!(ended.is_ok(), has_changed, "{account:?}");
        }
    }
}
