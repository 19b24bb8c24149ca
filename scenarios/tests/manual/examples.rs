//! Treats the operator's manifests in examples/ as blocks of the manual.

use crate::{
    directive::Directives,
    page::{Block, Language, list_files, read_file},
};

/// The directives of the files that need one.
const DIRECTIVES: [(&str, &str); 7] = [
    ("examples/backup-once.yaml", "given: backups"),
    ("examples/restore.yaml", "given: backups"),
    ("examples/user.yaml", "given: cluster"),
    // Of the object stores, only S3 is simulated.
    ("examples/backup-azure.yaml", "expect: valid"),
    ("examples/backup-gcs.yaml", "expect: valid"),
    // The simulated cert-manager has no self-signed issuers.
    ("examples/kamaji.yaml", "expect: valid"),
    ("examples/tls-cert-manager.yaml", "expect: valid"),
];

/// Replaces the placeholder that keeps users from encrypting backups with a key that they do not have.
const PUBLIC_KEY: &str = "age1e45hc039urec5smhyzpam4lqa44uz9sdfxtj4ezmwcr7ujmmkytq66kywn";

pub(crate) fn paths() -> Vec<String> {
    list_files("examples", ".yaml")
}

pub(crate) fn blocks() -> Vec<Block> {
    let blocks = paths().into_iter().map(|path| {
        let mut directives = Directives::default();
        for (_, text) in DIRECTIVES.iter().filter(|(file, _)| *file == path) {
            directives.add(Language::Yaml, 1, text).expect("a directive");
        }
        let text = read_file(&path).replace("YOUR-PUBLIC-KEY", PUBLIC_KEY);
        Block { path, line: 1, language: Language::Yaml, text, directives }
    });
    blocks.filter(|block| block.text.contains("apiVersion: etcd.etcd.io/")).collect()
}
