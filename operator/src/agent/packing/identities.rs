//! Loads `age` secret keys (identities) from files, and reports the likely cause when no key decrypts a backup.
//!
//! Invariants: error messages never include a key file's contents. A malformed key is skipped, and is reported only if
//! no other key decrypts the backup.

use object_store::{ObjectStoreExt, path::Path};

use crate::{
    agent::DirectoryOpener,
    api::{SECRET_KEY_PREFIX, contains_age_secret_key},
};

/// The maximum size of a file in a key directory. Larger files are skipped.
const MAX_DECRYPTION_KEY_FILE_BYTES: u64 = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyFileError {
    #[error("failed to read the secret keys in {0}")]
    File(String, #[source] object_store::Error),
    #[error("--identity was given a secret key: pass the path of the key file instead")]
    Pasted,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DecryptionKeyError {
    #[error(
        "no decryption key is configured. Put the `age-keygen` key file in a Secret, and set \
         spec.backup.identitySecretRef or spec.bootstrap.restore.identitySecretRef. Outside \
         Kubernetes, pass --identity FILE"
    )]
    NotNamed,
    #[error(
        "the Secret named in identitySecretRef, or the --identity file, is missing or has no \
         {SECRET_KEY_PREFIX} line. Create it from an `age-keygen` key file without a passphrase"
    )]
    NoKey,
    /// A key file contains a malformed secret key, and none of the valid keys decrypts the backup.
    #[error(
        "the secret key on line {line} of {file} is truncated or malformed. Copy the key again \
         into the Secret named in identitySecretRef, or the --identity file"
    )]
    Misspelt {
        file: String,
        /// The line number, starting at 1.
        line: usize,
    },
    #[error(
        "none of the configured secret keys matches. Add the matching key to the Secret named in \
         identitySecretRef, or the --identity file"
    )]
    OtherKey,
}

#[derive(Default)]
pub(in super::super) struct DecryptionKeys {
    keys: Vec<Box<dyn age::Identity + Send + Sync>>,
    are_named: bool,
    misspelt: Option<DecryptionKeyError>,
}

impl DecryptionKeys {
    /// Loads the keys from `paths`, each of which is a key file or a directory of key files.
    pub(in super::super) async fn load(
        paths: &[String],
        folders: &DirectoryOpener,
    ) -> Result<Self, KeyFileError> {
        let mut found = Self { are_named: !paths.is_empty(), ..Self::default() };
        for path in paths {
            if contains_age_secret_key(path) {
                return Err(KeyFileError::Pasted);
            }
            let read = found.load_key_file_or_directory(path, folders).await;
            read.map_err(|error| KeyFileError::File(path.clone(), error))?;
        }
        Ok(found)
    }

    async fn load_key_file_or_directory(
        &mut self,
        path: &str,
        open: &DirectoryOpener,
    ) -> object_store::Result<()> {
        let (parent, name) = path.split_at(path.rfind('/').map_or(0, |at| at + 1));
        let parent = if parent.is_empty() { "." } else { parent };
        let as_file = async { open(parent)?.get(&Path::parse(name)?).await?.bytes().await };
        let no_file = match as_file.await {
            Ok(content) => {
                self.add_keys_from_file(name, &content);
                return Ok(());
            }
            Err(error) => error,
        };
        // The path is not a readable file, so try it as a directory.
        let folder = open(&format!("{path}/")).map_err(|_| no_file)?;
        for file in folder.list_with_delimiter(None).await?.objects {
            if file.size <= MAX_DECRYPTION_KEY_FILE_BYTES {
                let content = folder.get(&file.location).await?.bytes().await?;
                self.add_keys_from_file(file.location.as_ref(), &content);
            }
        }
        Ok(())
    }

    /// Adds the secret keys in `content`. A byte order mark selects UTF-16, which PowerShell writes.
    pub(super) fn add_keys_from_file(&mut self, file: &str, content: &[u8]) {
        self.are_named = true;
        let text = encoding_rs::UTF_8.decode(content).0.to_ascii_uppercase();
        for (line, text) in (1..).zip(text.lines()) {
            let text = text.split('#').next().unwrap_or_default();
            let tokens = text.split(|it: char| !it.is_ascii_alphanumeric() && it != '-');
            for token in tokens.filter(|it| it.starts_with(SECRET_KEY_PREFIX)) {
                if let Ok(key) = token.parse::<age::x25519::Identity>() {
                    self.keys.push(Box::new(key));
                } else if let Ok(key) = token.parse::<age::pq::Identity>() {
                    self.keys.push(Box::new(key));
                } else {
                    self.misspelt =
                        Some(DecryptionKeyError::Misspelt { file: file.to_owned(), line });
                }
            }
        }
    }

    pub(super) fn iter_keys(&self) -> impl Iterator<Item = &dyn age::Identity> {
        self.keys.iter().map(|it| it.as_ref() as &dyn age::Identity)
    }

    pub(super) fn decryption_failure_reason(&self) -> DecryptionKeyError {
        match &self.misspelt {
            Some(misspelt) => misspelt.clone(),
            None if !self.are_named => DecryptionKeyError::NotNamed,
            None if self.keys.is_empty() => DecryptionKeyError::NoKey,
            None => DecryptionKeyError::OtherKey,
        }
    }
}
