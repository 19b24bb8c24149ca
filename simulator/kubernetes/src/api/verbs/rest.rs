//! Routes an HTTP request to the handler for its resource, subresource and verb.
//!
//! Invariants: every request gets a response, and a rejected request changes nothing.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use http::{HeaderValue, Method, header::CONTENT_TYPE};
use jiff::Timestamp;

use crate::api::{
    ApiError, ApiResult, ApiServer, Resource, StatusCause,
    rbac::RequestAttributes,
    resource::{BINDINGS, BUILT_INS},
    resource_type::is_built_in,
    user::User,
    verbs::watch::Watch,
    wire::{
        protobuf,
        query::{Query, percent_decode},
        render::ResponseRenderer,
        request::{MAX_BODY_BYTES, Request, client_name_from_user_agent},
        response::{Reply, ResponseFormat, encode_json},
        table::TablePrinter,
    },
    write_options::WriteContext,
};

/// The maximum length of a `fieldManager` name, in bytes.
const MAX_FIELD_MANAGER_LENGTH: usize = 128;

pub enum ApiResponse {
    Reply(Reply),
    Watch(Box<Watch>),
}

impl ApiResponse {
    #[must_use]
    pub(crate) fn code(&self) -> u16 {
        match self {
            Self::Reply(reply) => reply.code,
            Self::Watch(_) => 200,
        }
    }
}

pub(crate) type HandlerResult = Result<ApiResponse, ApiError>;

#[derive(Clone, Debug)]
pub(crate) struct ResourcePath {
    pub(crate) r: Arc<Resource>,
    pub(crate) namespace: Option<String>,
    pub(crate) name: Option<String>,
    pub(crate) subresource: String,
}

pub(crate) struct ApiCall<'a> {
    pub(crate) now: Timestamp,
    pub(crate) request: &'a Request,
    pub(crate) query: Query,
    /// The user that the request acts as. `None` means the cluster administrator, who bypasses RBAC.
    pub(crate) user: Option<User>,
}

impl<'a> ApiCall<'a> {
    pub(crate) fn header(&self, name: &str) -> &'a str {
        let value = self.request.headers().get(name);
        value.and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// Returns the request's `Content-Type` without parameters such as `; charset=utf-8`.
    pub(crate) fn media_type(&self) -> &'a str {
        let value = self.header("content-type").split(';').next().unwrap_or_default().trim();
        if value.is_empty() { "application/json" } else { value }
    }

    pub(crate) fn client_name(&self) -> &'a str {
        client_name_from_user_agent(self.request)
    }

    /// Rejects a `fieldManager` parameter that is too long or has control characters. `options_kind` is the name of the
    /// request's options type, such as `CreateOptions`, and appears in the error message.
    fn check_field_manager(&self, options_kind: &str) -> ApiResult<()> {
        let name = self.query.get("fieldManager").unwrap_or_default();
        let cause = if name.len() > MAX_FIELD_MANAGER_LENGTH {
            Some(StatusCause::too_long("fieldManager", MAX_FIELD_MANAGER_LENGTH))
        } else {
            let unreadable = name.chars().enumerate().find(|(_, c)| c.is_control());
            unreadable.map(|(at, c)| {
                let why = format!("invalid character U+{:04X} (at position {at})", u32::from(c));
                StatusCause::invalid_string_value("fieldManager", name, why)
            })
        };
        cause.map_or(Ok(()), |cause| Err(ApiError::invalid_options(options_kind, &[cause])))
    }

    /// Returns the options of a write. The field manager is the `fieldManager` parameter, or else the client's name.
    pub(crate) fn to_write_context(&self) -> ApiResult<WriteContext<'_>> {
        let manager = self.query.get("fieldManager").unwrap_or_else(|| self.client_name());
        let options = match *self.request.method() {
            Method::PUT => "UpdateOptions",
            Method::PATCH => "PatchOptions",
            Method::DELETE => "DeleteOptions",
            _ => "CreateOptions",
        };
        self.check_field_manager(options)?;
        Ok(WriteContext {
            user: self.user.as_ref(),
            size: self.request.body().len(),
            dry_run: self.query.is_dry_run(options)?,
            validation: self.query.field_validation(options)?,
            ..WriteContext::new(self.now, manager)
        })
    }
}

impl ApiServer {
    /// Answers a request at once. A request that needs a webhook's answer fails; the HTTP server and the clients of a
    /// [`Cluster`](crate::Cluster) can wait for one.
    pub fn handle(&mut self, now: Timestamp, request: &Request) -> ApiResponse {
        self.run_without_waiting(now, |api, now| api.attempt_request(now, request))
    }

    /// Runs a request until it ends or needs a webhook's answer. See the `webhooks` module.
    pub(crate) fn attempt_request(&mut self, now: Timestamp, request: &Request) -> ApiResponse {
        // A handler stores an object as its last step, so a panic leaves no partial write.
        catch_unwind(AssertUnwindSafe(|| self.respond(now, request))).unwrap_or_else(|panic| {
            let message = panic.downcast_ref::<String>().map(String::as_str);
            let message = message.or(panic.downcast_ref::<&str>().copied()).unwrap_or_default();
            let why =
                format!("the request handler panicked, which is a bug in the simulator: {message}");
            ApiResponse::Reply(ApiError::internal(why).into())
        })
    }

    /// Like [`Self::attempt_request`], but stores nothing. Also returns whether the request would have changed an object.
    pub(crate) fn attempt_without_changes(
        &mut self,
        now: Timestamp,
        request: &Request,
    ) -> (ApiResponse, bool) {
        self.has_withheld_change = Some(false);
        (self.attempt_request(now, request), self.has_withheld_change.take() == Some(true))
    }

    fn respond(&mut self, now: Timestamp, request: &Request) -> ApiResponse {
        let in_json = protobuf_request_to_json(request);
        let request = in_json.as_ref().unwrap_or(request);
        let query = Query::parse(request.uri().query());
        self.reconcile_due_crds(now);
        let user = self.authenticate(now, request);
        let response = user.and_then(|user| self.route(&ApiCall { now, request, query, user }));
        let mut response = response.unwrap_or_else(|error| ApiResponse::Reply(error.into()));
        if let ApiResponse::Reply(reply) = &mut response {
            reply.warnings.extend(self.webhooks.take_warnings());
        }
        response
    }

    fn route(&mut self, call: &ApiCall) -> HandlerResult {
        let path = call.request.uri().path();
        if let Some(user) = &call.user {
            let method = call.request.method();
            self.authorize(user, &RequestAttributes::from_request(method, path, &call.query))?;
        }
        if let Some(message) =
            self.options.write_refusal.as_ref().filter(|_| !call.request.method().is_safe())
        {
            return Err(ApiError::new(501, "InternalError", message));
        }
        if call.request.body().len() > MAX_BODY_BYTES {
            return Err(ApiError::too_large(MAX_BODY_BYTES));
        }
        if let Some(reply) = self.handle_non_resource_url(call, path)? {
            let action = format!("get {}", first_three_path_segments(path));
            self.count_request(call.client_name(), action);
            return Ok(ApiResponse::Reply(reply));
        }
        if let Some(reply) = self.handle_auth_review_request(call, path)? {
            let action = format!("create {}", first_three_path_segments(path));
            self.count_request(call.client_name(), action);
            return Ok(ApiResponse::Reply(reply));
        }
        let target = self.parse_resource_path(path)?;
        let verb = request_verb(call, &target);
        let subresource = match target.subresource.as_str() {
            "" => String::new(),
            subresource => format!("/{subresource}"),
        };
        self.count_request(call.client_name(), format!("{verb} {}{subresource}", target.r));
        let mut response = self.dispatch_verb(call, &target, verb);
        let custom = self.registry.find_crd_version(&target.r);
        let warning = custom.and_then(|version| version.deprecation.clone());
        let Some(warning) = warning.or(target.r.rules.deprecation.map(str::to_owned)) else {
            return response;
        };
        match &mut response {
            Ok(ApiResponse::Reply(reply)) => reply.warnings.insert(0, warning),
            Ok(ApiResponse::Watch(_)) => {}
            Err(error) => error.warnings.insert(0, warning),
        }
        response
    }

    /// Checks for the `create` permission, which an update or server-side apply needs if the object does not exist.
    pub(super) fn authorize_upsert(&mut self, call: &ApiCall, target: &ResourcePath) -> ApiResult {
        let Some(user) = &call.user else { return Ok(()) };
        let (namespace, name) = (target.namespace(), target.name());
        self.authorize(user, &RequestAttributes::for_object("create", &target.r, namespace, name))
    }

    fn dispatch_verb(
        &mut self,
        call: &ApiCall,
        target: &ResourcePath,
        verb: &str,
    ) -> HandlerResult {
        match (verb, target.subresource.as_str()) {
            (_, "") if !target.r.rules.verbs.contains(&verb) => Err(ApiError::method_not_allowed()),
            ("create", "") if target.r.id == BINDINGS.id => self.handle_binding(call, target),
            ("get", "" | "status" | "approval") => self.handle_get(call, target),
            ("list", "") => self.handle_list(call, target),
            ("watch", "") => self.handle_watch(call, target),
            ("create", "") => self.handle_create(call, target),
            ("update", "" | "status" | "approval" | "finalize") => self.handle_update(call, target),
            ("patch", "" | "status" | "approval") => self.handle_patch(call, target),
            ("delete", "") => self.handle_delete(call, target),
            ("deletecollection", "") => self.handle_delete_collection(call, target),
            (_, "scale") => self.handle_scale(call, target, verb),
            ("create", "eviction") => self.handle_eviction(call, target),
            ("create", "binding") => self.handle_binding(call, target),
            ("create", "token") => self.handle_token_request(call, target),
            ("get" | "create", "exec") => self.handle_exec(call, target),
            ("get", "log") => self.handle_log(call, target),
            _ => Err(ApiError::method_not_allowed()),
        }
    }

    pub(super) fn parse_resource_path(&self, path: &str) -> ApiResult<ResourcePath> {
        let segments: Vec<String> = path.trim_matches('/').split('/').map(percent_decode).collect();
        let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
        let (group, version, rest) = match segments.as_slice() {
            ["api", version, rest @ ..] => ("", *version, rest),
            ["apis", group, version, rest @ ..] => (*group, *version, rest),
            _ => return Err(ApiError::plain_text_not_found()),
        };
        let (namespace, rest) = match rest {
            ["namespaces", namespace, plural, ..]
                if !(group.is_empty() && ["status", "finalize"].contains(plural)) =>
            {
                (Some((*namespace).to_owned()), &rest[2..])
            }
            _ => (None, rest),
        };
        let (plural, name, subresource) = match rest {
            [plural] => (*plural, None, ""),
            [plural, name] => (*plural, Some((*name).to_owned()), ""),
            [plural, name, subresource] | [plural, name, subresource @ "proxy", ..] => {
                (*plural, Some((*name).to_owned()), *subresource)
            }
            _ => return Err(ApiError::unknown_api_path()),
        };
        let unknown = |built_in: bool| {
            if built_in { ApiError::unknown_api_path() } else { ApiError::plain_text_not_found() }
        };
        let r = self.registry.find(group, version, plural);
        let r = r.ok_or_else(|| unknown(BUILT_INS.iter().any(|r| r.group == group)))?;
        let elsewhere =
            if r.namespaced { namespace.is_none() && name.is_some() } else { namespace.is_some() };
        if elsewhere {
            return Err(unknown(is_built_in(r)));
        }
        if !has_subresource(r, subresource, self.options.accepts_exec)? {
            return Err(match &name {
                Some(name) if !is_built_in(r) => ApiError::not_found(r, name),
                _ => ApiError::unknown_api_path(),
            });
        }
        let subresource = subresource.to_owned();
        Ok(ResourcePath { r: Arc::clone(r), namespace, name, subresource })
    }

    /// Returns the renderer for the response format that the `Accept` header requests.
    pub(crate) fn negotiate_response_renderer(
        &self,
        call: &ApiCall,
        resource: &Resource,
    ) -> ApiResult<ResponseRenderer> {
        let form =
            ResponseFormat::negotiate(call.header("accept"), call.query.get("includeObject"))?;
        let printer = match self.registry.find_crd_version(resource) {
            Some(version) => TablePrinter::Custom(version.columns.as_slice().into()),
            None => TablePrinter::BuiltIn(resource.rules),
        };
        Ok(ResponseRenderer { form, printer })
    }
}

/// Returns a copy of `request` with its protobuf body converted to JSON. Returns `None` if the request is a patch, or
/// if the body is not valid protobuf.
fn protobuf_request_to_json(request: &Request) -> Option<Request> {
    let content_type = request.headers().get(CONTENT_TYPE)?.to_str().ok()?;
    let is_protobuf = content_type.split(';').next() == Some(protobuf::K8S_PROTOBUF_MEDIA_TYPE);
    if !is_protobuf || request.method() == Method::PATCH || request.body().is_empty() {
        return None;
    }
    // The verb's handler reports invalid protobuf later, because the error message names the expected kind.
    let object = protobuf::decode_protobuf_to_json(request.body()).ok()?;
    let mut converted = request.clone();
    converted.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    *converted.body_mut() = encode_json(&object);
    Some(converted)
}

fn request_verb(call: &ApiCall, target: &ResourcePath) -> &'static str {
    let watches = call.query.is_flag_true("watch");
    match (call.request.method(), &target.name) {
        (&Method::GET, None) if watches => "watch",
        (&Method::GET, None) => "list",
        (&Method::GET, Some(_)) => "get",
        (&Method::POST, None) => "create",
        (&Method::POST, Some(_)) if !target.subresource.is_empty() => "create",
        (&Method::PUT, Some(_)) => "update",
        (&Method::PATCH, Some(_)) => "patch",
        (&Method::DELETE, Some(_)) => "delete",
        (&Method::DELETE, None) => "deletecollection",
        _ => "unknown",
    }
}

fn has_subresource(resource: &Resource, subresource: &str, accepts_exec: bool) -> ApiResult<bool> {
    let is_declared = resource.rules.subresources.iter().any(|(name, ..)| *name == subresource);
    match subresource {
        "" => Ok(true),
        "status" => Ok(resource.status),
        "scale" => Ok(resource.scale),
        "approval" | "binding" | "eviction" | "finalize" | "log" | "token" => Ok(is_declared),
        "exec" if accepts_exec => Ok(is_declared),
        _ if is_declared => Err(ApiError::not_modelled(format!("{resource}/{subresource}"))),
        _ => Ok(false),
    }
}

fn first_three_path_segments(path: &str) -> String {
    path.split('/').take(4).collect::<Vec<_>>().join("/")
}

impl ResourcePath {
    /// Returns the namespace from the request's URL, or an empty string if the URL has none.
    pub(crate) fn namespace(&self) -> &str {
        self.namespace.as_deref().unwrap_or_default()
    }

    pub(crate) fn name(&self) -> &str {
        self.name.as_deref().unwrap_or_default()
    }
}

impl From<Reply> for ApiResponse {
    fn from(reply: Reply) -> Self {
        Self::Reply(reply)
    }
}
