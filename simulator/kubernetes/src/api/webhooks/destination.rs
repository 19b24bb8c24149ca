//! Finds the server behind a webhook's `clientConfig`.
//!
//! Invariants: a connection goes only to an address that the user wrote: a webhook's URL, the `externalName` of its
//! Service, or an endpoint of that Service that is not a pod. Cluster IPs and pod IPs are never dialled, because they
//! may belong to other machines on the real network. The exception is the pod of `simulator check`'s program, in a
//! network namespace that has only loopback.

use http::Uri;
use jiff::Timestamp;
use serde_json::Value;

use super::transport::{CallFailure, Destination, Route};
use crate::{
    api::{
        ApiServer, decode_base64,
        resource::{ENDPOINT_SLICES, ENDPOINTS, SERVICES},
    },
    object::Meta,
};

impl ApiServer {
    pub(super) fn find_webhook_destination(
        &self,
        client_config: &Value,
        now: Timestamp,
    ) -> Result<Destination, CallFailure> {
        let service = &client_config["service"];
        let (namespace, name) = (service.text("/namespace"), service.text("/name"));
        let url = match client_config["url"].as_str() {
            Some(url) => url.to_owned(),
            None => format!(
                "https://{name}.{namespace}.svc:{}/{}",
                service["port"],
                service.text("/path")
            ),
        };
        let url = normalize_url(&url)
            .ok_or_else(|| CallFailure::Transport(format!("invalid URL {url:?}")))?;
        if let Some(handler) = self.webhooks.handlers.get(&(namespace.to_owned(), name.to_owned()))
        {
            return Ok(Destination { url, route: Route::InProcess(handler.clone()) });
        }
        let port = url.port_u16().unwrap_or(443);
        let address = match url.host().filter(|_| service.is_null()) {
            Some(host) => (host.trim_matches(['[', ']']).to_owned(), port),
            None => self.find_service_address(namespace, name, port)?,
        };
        if !self.webhooks.allows_connections {
            return Err(CallFailure::NotModelled(format!(
                "this simulation makes no connection to {url}"
            )));
        }
        let ca_bundle = decode_base64(&client_config["caBundle"]).unwrap_or_default();
        let shared_time = self.webhooks.program_ip.is_some().then_some(now);
        Ok(Destination { url, route: Route::Https { address, ca_bundle, shared_time } })
    }

    fn find_service_address(
        &self,
        namespace: &str,
        name: &str,
        port: u16,
    ) -> Result<(String, u16), CallFailure> {
        let failed = |why: String| CallFailure::Transport(why);
        let service = self.store.get(&SERVICES.id, namespace, name);
        let service = service.ok_or_else(|| failed(format!("service {name:?} not found in the namespace {namespace:?}, and no handler is registered for it")))?;
        if service["spec"]["type"] == "ExternalName" {
            return Ok((service.text("/spec/externalName").to_owned(), port));
        }
        let exposed = service.items("/spec/ports").iter().find(|it| it["port"] == port);
        let exposed = exposed
            .ok_or_else(|| failed(format!("no service port {port} found for service {name:?}")))?;
        if service["spec"]["selector"].is_object() {
            return self.find_program_endpoint(service, exposed.text("/name")).ok_or_else(|| {
                CallFailure::NotModelled(format!(
                    "the pods of the Service {namespace}/{name} run no program. Run the webhook outside the cluster, \
                     and give it a URL or an ExternalName Service"
                ))
            });
        }
        self.find_manual_endpoint(namespace, name, exposed.text("/name"))
            .ok_or_else(|| failed(format!("no endpoints available for service {name:?}")))
    }

    /// Returns the address of the real program, if its pod is behind `service`.
    fn find_program_endpoint(&self, service: &Value, port_name: &str) -> Option<(String, u16)> {
        let ip = self.webhooks.program_ip.as_ref()?;
        let endpoints = self.store.get(&ENDPOINTS.id, service.namespace(), service.name())?;
        let subset = endpoints.items("/subsets").iter().find(|subset| {
            let addresses = ["/addresses", "/notReadyAddresses"].map(|it| subset.items(it));
            addresses.into_iter().flatten().any(|it| it["ip"] == **ip)
        })?;
        let port = subset.items("/ports").iter().find(|it| it.text("/name") == port_name)?;
        Some((ip.clone(), port["port"].as_u64()?.try_into().ok()?))
    }

    /// Returns the first ready address in the EndpointSlices or the Endpoints of a Service without a selector.
    fn find_manual_endpoint(
        &self,
        namespace: &str,
        service: &str,
        port_name: &str,
    ) -> Option<(String, u16)> {
        let slices = self.store.list(&ENDPOINT_SLICES.id, Some(namespace));
        let slices = slices.filter(|it| it.label("kubernetes.io/service-name") == Some(service));
        let slices = slices.map(|it| (&**it, "/endpoints", "/addresses/0"));
        let subsets = self
            .store
            .get(&ENDPOINTS.id, namespace, service)
            .map_or(&[][..], |it| it.items("/subsets"));
        slices.chain(subsets.iter().map(|it| (it, "/addresses", "/ip"))).find_map(
            |(group, list, ip)| {
                let port = group.items("/ports").iter().find(|it| it.text("/name") == port_name)?;
                let is_usable =
                    |it: &&Value| it["targetRef"].is_null() && it["conditions"]["ready"] != false;
                let endpoint = group.items(list).iter().find(is_usable)?;
                Some((endpoint.text(ip).to_owned(), port["port"].as_u64()?.try_into().ok()?))
            },
        )
    }
}

/// Removes empty path segments, as client-go does. The URLs that envtest registers have one. Returns `None` if
/// the URL or its port is invalid.
fn normalize_url(url: &str) -> Option<Uri> {
    let url: Uri = url.parse().ok()?;
    if url.port().is_none() && url.authority()?.as_str() != url.host()? {
        return None;
    }
    let segments: Vec<&str> = url.path().split('/').filter(|it| !it.is_empty()).collect();
    format!("https://{}/{}", url.authority()?, segments.join("/")).parse().ok()
}
