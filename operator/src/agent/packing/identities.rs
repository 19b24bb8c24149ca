//! The secret keys that a program was given.
//!
//! Owns: finding them in files as people save them, and what is told where none fits.
//! Always holds: nothing of such a file is ever told. What is no key is passed by, and is no error before one is missed.

use object_store::{ObjectStoreExt, path::Path};

use crate::{
    agent::Folders,
    api::{SECRET_KEY, has_secret_key},
};

/// No file with keys is larger.
const LARGEST: u64 = 1 << 20;

/// Why the keys cannot be looked at.
#[derive(Debug, thiserror::Error)]
pub enum KeysUnreadable {
    /// There is no such file, or nobody may read it.
    #[error("failed to read the secret keys in {0}")]
    File(String, #[source] object_store::Error),
    /// It is no name of a file.
    #[error("--identity has a secret key itself: name the file that has it")]
    Pasted,
}

/// Why a file stays encrypted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Locked {
    /// Nobody has said where keys are.
    #[error(
        "it is encrypted, and no key is named: put the file of `age-keygen` into a Secret, and name that in spec.backup.identitySecretRef, or in spec.bootstrap.restore.identitySecretRef of a new cluster (by hand: --identity FILE)"
    )]
    NotNamed,
    /// There is none.
    #[error(
        "it is encrypted, and the Secret of identitySecretRef (by hand: --identity) is not there or has no line with {SECRET_KEY}: create it from the file of `age-keygen`, without a passphrase"
    )]
    NoKey,
    /// The one that may have fitted is misspelt.
    #[error(
        "it is encrypted, and the secret key in line {line} of {file} is cut or misspelt: copy it anew"
    )]
    Misspelt {
        /// Name of the file.
        file: String,
        /// From 1.
        line: usize,
    },
    /// They are others.
    #[error(
        "it is encrypted for another key: add the secret key that was in use at that time to the Secret of identitySecretRef (by hand: --identity)"
    )]
    OtherKey,
}

/// Secret keys, of which any may be the right one.
#[derive(Default)]
pub(in super::super) struct Identities {
    keys: Vec<Box<dyn age::Identity + Send + Sync>>,
    are_named: bool,
    misspelt: Option<Locked>,
}

impl Identities {
    /// Those in these files, and in all files of these folders.
    pub(in super::super) async fn read(
        places: &[String],
        folders: &Folders,
    ) -> Result<Self, KeysUnreadable> {
        let mut found = Self { are_named: !places.is_empty(), ..Self::default() };
        for place in places {
            if has_secret_key(place) {
                return Err(KeysUnreadable::Pasted);
            }
            let read = found.look_at(place, folders).await;
            read.map_err(|error| KeysUnreadable::File(place.clone(), error))?;
        }
        Ok(found)
    }

    async fn look_at(&mut self, place: &str, folders: &Folders) -> object_store::Result<()> {
        let (above, name) = place.split_at(place.rfind('/').map_or(0, |at| at + 1));
        let above = if above.is_empty() { "." } else { above };
        let as_file = async { folders(above)?.get(&Path::parse(name)?).await?.bytes().await };
        let no_file = match as_file.await {
            Ok(content) => {
                self.add(name, &content);
                return Ok(());
            }
            Err(error) => error,
        };
        // Only a folder is found under this name.
        let folder = folders(&format!("{place}/")).map_err(|_| no_file)?;
        for file in folder.list_with_delimiter(None).await?.objects {
            if file.size <= LARGEST {
                let content = folder.get(&file.location).await?.bytes().await?;
                self.add(file.location.as_ref(), &content);
            }
        }
        Ok(())
    }

    /// Takes the keys of a file. They are ASCII, so without its zeros the UTF-16 of PowerShell is read too.
    pub(super) fn add(&mut self, file: &str, content: &[u8]) {
        self.are_named = true;
        let text = String::from_utf8_lossy(content).replace('\0', "").to_ascii_uppercase();
        for (line, text) in (1..).zip(text.lines()) {
            let text = text.split('#').next().unwrap_or_default();
            let words = text.split(|it: char| !it.is_ascii_alphanumeric() && it != '-');
            for word in words.filter(|it| it.starts_with(SECRET_KEY)) {
                if let Ok(key) = word.parse::<age::x25519::Identity>() {
                    self.keys.push(Box::new(key));
                } else if let Ok(key) = word.parse::<age::pq::Identity>() {
                    self.keys.push(Box::new(key));
                } else {
                    self.misspelt = Some(Locked::Misspelt { file: file.to_owned(), line });
                }
            }
        }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &dyn age::Identity> {
        self.keys.iter().map(|it| it.as_ref() as &dyn age::Identity)
    }

    /// Why none of them has fitted.
    pub(super) fn locked(&self) -> Locked {
        match &self.misspelt {
            Some(misspelt) => misspelt.clone(),
            None if !self.are_named => Locked::NotNamed,
            None if self.keys.is_empty() => Locked::NoKey,
            None => Locked::OtherKey,
        }
    }
}
