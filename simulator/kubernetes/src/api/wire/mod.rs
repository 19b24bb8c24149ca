//! Wire formats of the API: JSON, protobuf, tables, query strings, and the discovery and OpenAPI documents.

pub(super) mod discovery;
pub(super) mod json;
pub(super) mod non_resource;
mod openapi;
mod openapi_v2;
pub(super) mod protobuf;
pub(super) mod query;
pub(super) mod render;
pub(super) mod response;
pub(super) mod serve;
pub(super) mod table;
