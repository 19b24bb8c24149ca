//! The TLS options in a member's configuration.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{ConfigError, FlagValues};

#[derive(Clone, Debug)]
pub(crate) struct PeerTls {
    /// The paths of the certificate, key and CA for incoming peer connections.
    pub(crate) server: ServerTls,
    /// The certificate and key for outgoing peer connections.
    pub(crate) client: (String, String),
}

#[derive(Clone, Debug)]
pub(crate) struct ServerTls {
    pub(crate) certificate: String,
    pub(crate) key: String,
    /// Path of the CA file that verifies client certificates. `None` if the port does not require client certificates.
    pub(crate) trusted_ca_file: Option<String>,
}

impl FlagValues {
    fn get_path(&self, name: &str) -> Option<String> {
        Some(self.get_string(name, "")).filter(|path| !path.is_empty())
    }

    /// Returns the TLS file paths of one port. `flag_prefix` is `""` for the client port and `"peer-"` for the peer
    /// port.
    pub(super) fn tls_files_for_listener(&self, flag_prefix: &str) -> Option<ServerTls> {
        let file = |name: &str| self.get_path(&format!("{flag_prefix}{name}"));
        let verifies_clients = self.get_bool(&format!("{flag_prefix}client-cert-auth"), false);
        Some(ServerTls {
            certificate: file("cert-file")?,
            key: file("key-file")?,
            trusted_ca_file: file("trusted-ca-file").filter(|_| verifies_clients),
        })
    }

    pub(super) fn peer_tls(&self) -> Option<PeerTls> {
        let server = self.tls_files_for_listener("peer-")?;
        let own = (server.certificate.clone(), server.key.clone());
        let client = self.get_path("peer-client-cert-file");
        let client = client.zip(self.get_path("peer-client-key-file")).unwrap_or(own);
        Some(PeerTls { client, server })
    }
}

/// Converts a TLS section of the configuration file to command-line flags. `client_or_peer` is `"client"` or `"peer"`.
/// For example, `cert-file` under `peer-transport-security` becomes `peer-cert-file`.
pub(super) fn tls_section_to_flags(
    client_or_peer: &str,
    section: &Value,
) -> Result<BTreeMap<String, String>, ConfigError> {
    const MODELLED_TLS_OPTIONS: [&str; 6] = [
        "cert-file",
        "key-file",
        "client-cert-auth",
        "client-cert-file",
        "client-key-file",
        "trusted-ca-file",
    ];
    // Simulated members never compare a peer's address with its certificate, so turning that off changes nothing.
    let options = section.as_object().into_iter().flatten();
    let options = options.filter(|(name, _)| *name != "skip-client-san-verification");
    let (known, unknown): (Vec<_>, Vec<_>) =
        options.partition(|(name, _)| MODELLED_TLS_OPTIONS.contains(&name.as_str()));
    let is_set = |value: &Value| {
        !matches!(value, Value::Null | Value::Bool(false)) && value.as_str() != Some("")
    };
    if let Some((name, _)) = unknown.into_iter().find(|(_, value)| is_set(value)) {
        let problem =
            format!("not modelled: the option `{name}` under {client_or_peer}-transport-security");
        return Err(ConfigError::from_invalid_flags(problem));
    }
    let prefix = if client_or_peer == "peer" { "peer-" } else { "" };
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    Ok(known.into_iter().map(|(name, value)| (format!("{prefix}{name}"), text(value))).collect())
}
