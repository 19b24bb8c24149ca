//! Builds the client configuration by hand if the `kube` crate fails to load it because of the proxy settings.
//!
//! `kube` rejects settings that kubectl accepts, such as a trailing comma in `NO_PROXY`, and has no option to ignore
//! them.

use k8s_openapi::ByteString;
use kube::{
    Config,
    config::{Cluster, Context, ExecAuthCluster, Kubeconfig, KubeconfigError},
};

#[derive(Debug, thiserror::Error)]
pub(super) enum ConfigLoadError {
    #[error(transparent)]
    Kubeconfig(#[from] KubeconfigError),
    #[error("the kubeconfig's certificate authority is not valid PEM")]
    CertificateAuthority(#[from] serde_json::Error),
}

/// Builds a client configuration like [`Config::from_custom_kubeconfig`], but without a proxy.
pub(super) fn config_without_proxy(
    kubeconfig: &Kubeconfig,
    context: &Context,
    cluster: &Cluster,
) -> Result<Config, ConfigLoadError> {
    let server = cluster.server.as_ref().ok_or(KubeconfigError::MissingClusterUrl)?;
    let mut config = Config::new(server.parse().map_err(KubeconfigError::ParseClusterUrl)?);
    // The conversion reads the CA certificate from its file or its inline data.
    let loaded = ExecAuthCluster::try_from(cluster)?;
    config.root_cert = loaded.certificate_authority_data.as_deref().map(decode_pem).transpose()?;
    config.default_namespace = context.namespace.clone().unwrap_or_default();
    config.accept_invalid_certs = cluster.insecure_skip_tls_verify.unwrap_or(false);
    config.disable_compression = cluster.disable_compression.unwrap_or(false);
    config.tls_server_name.clone_from(&cluster.tls_server_name);
    let user = kubeconfig.auth_infos.iter().find(|it| Some(&it.name) == context.user.as_ref());
    config.auth_info = user.and_then(|it| it.auth_info.clone()).unwrap_or_default();
    if let Some(exec) = config.auth_info.exec.as_mut().filter(|it| it.provide_cluster_info) {
        exec.cluster = Some(loaded);
    }
    Ok(config)
}

/// Returns the certificates of a PEM bundle in DER form.
fn decode_pem(bundle: &[u8]) -> Result<Vec<Vec<u8>>, serde_json::Error> {
    let text = String::from_utf8_lossy(bundle);
    let blocks = text.split("-----BEGIN CERTIFICATE-----").skip(1).map(|block| {
        let base64: String =
            block.split("-----END").take(1).flat_map(str::split_whitespace).collect();
        serde_json::from_value(base64.into()).map(|ByteString(der)| der)
    });
    blocks.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{super::find_context_and_cluster, *};

    #[test]
    fn credentials_and_tls_settings_are_kept() {
        let block =
            |body| format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n");
        let bundle =
            ByteString(format!("{}comment\n{}", block("AQID\r\nBA=="), block("BQ==")).into());
        let kubeconfig = json!({
            "contexts": [{"name": "a", "context": {"cluster": "a", "user": "b", "namespace": "shop"}}],
            "clusters": [{"name": "a", "cluster": {
                "server": "https://api.invalid", "tls-server-name": "api", "certificate-authority-data": bundle,
            }}],
            "users": [{"name": "a", "user": {}}, {"name": "b", "user": {"username": "admin"}}],
        });
        let kubeconfig = Kubeconfig::from_yaml(&kubeconfig.to_string()).unwrap();
        let (context, cluster) = find_context_and_cluster(&kubeconfig, Some("a")).unwrap();
        let config = config_without_proxy(&kubeconfig, context, cluster).unwrap();
        assert_eq!(config.root_cert, Some(vec![vec![1, 2, 3, 4], vec![5]]));
        assert!(!config.accept_invalid_certs);
        assert_eq!(config.tls_server_name.as_deref(), Some("api"));
        assert_eq!(config.default_namespace, "shop");
        assert_eq!(config.auth_info.username.as_deref(), Some("admin"));
    }
}
