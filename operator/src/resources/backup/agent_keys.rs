//! Passes the user's backup encryption keys to agent pods: public keys as arguments, private keys as a Secret volume.
//!
//! Invariants: private keys are mounted only into the agent container, and only for a restore. The operator never reads
//! them.

use serde_json::{Value, json};

use super::agent_template::AGENT_CONTAINER;
use crate::{
    agent::protocol::KEYS_MOUNT,
    api::{Encryption, SecretReference},
    resources::pod::push_to_array,
};

/// Returns the `--recipient` arguments with the public keys that an agent encrypts backups to.
pub(crate) fn encryption_recipient_args(encryption: Option<&Encryption>) -> Vec<String> {
    let keys = encryption.into_iter().flat_map(|it| &it.recipients);
    keys.flat_map(|key| ["--recipient".to_owned(), key.clone()]).collect()
}

/// Mounts every file of the Secret into the pod's agent container as a decryption key.
pub(crate) fn mount_decryption_keys(pod: &mut Value, secret: Option<&SecretReference>) {
    let Some(secret) = secret else { return };
    // The volume is optional: a pod blocked on a missing Secret reports it only in events, while the agent gives advice
    // and may not need a key.
    let secret = json!({"secretName": secret.name, "optional": true});
    push_to_array(&mut pod["spec"]["volumes"], json!({"name": "keys", "secret": secret}));
    for field in ["initContainers", "containers"] {
        let containers = pod["spec"].get_mut(field).and_then(Value::as_array_mut);
        for agent in containers.into_iter().flatten().filter(|it| it["name"] == AGENT_CONTAINER) {
            let mount = json!({"name": "keys", "mountPath": KEYS_MOUNT, "readOnly": true});
            push_to_array(&mut agent["volumeMounts"], mount);
            push_to_array(&mut agent["args"], json!(format!("--identity={KEYS_MOUNT}")));
        }
    }
}
