//! How agents hear of the user's keys.
//!
//! Owns: the arguments with public keys, and the volume with secret ones.
//! Always holds: secret keys go from the user's Secret to our own container, past the operator, and only for a restore.

use serde_json::{Value, json};

use super::agent_pod::{AGENT, push};
use crate::{
    agent::KEYS_MOUNT,
    api::{BackupOptions, SecretReference},
};

/// Arguments by which an agent encrypts what it stores.
pub(crate) fn recipients(options: &BackupOptions) -> Vec<String> {
    let keys = options.encryption.iter().flat_map(|it| &it.recipients);
    keys.flat_map(|key| ["--recipient".to_owned(), key.clone()]).collect()
}

/// Gives the agent of a pod all files of a Secret, whatever they are called.
pub(crate) fn hand_keys(pod: &mut Value, secret: Option<&SecretReference>) {
    let Some(secret) = secret else { return };
    // A pod that waits for a Secret says so in Events only; the agent says what to do, and may need no key at all.
    let secret = json!({"secretName": secret.name, "optional": true});
    push(&mut pod["spec"]["volumes"], json!({"name": "keys", "secret": secret}));
    for place in ["initContainers", "containers"] {
        let containers = pod["spec"].get_mut(place).and_then(Value::as_array_mut);
        for agent in containers.into_iter().flatten().filter(|it| it["name"] == AGENT) {
            let mount = json!({"name": "keys", "mountPath": KEYS_MOUNT, "readOnly": true});
            push(&mut agent["volumeMounts"], mount);
            push(&mut agent["args"], json!(format!("--identity={KEYS_MOUNT}")));
        }
    }
}
