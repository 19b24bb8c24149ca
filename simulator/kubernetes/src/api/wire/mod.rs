//! Wire formats of the API: JSON, protobuf, tables, query strings, and the discovery and OpenAPI documents.

pub(super) mod discovery;
pub(super) mod json;
mod openapi;
mod openapi_v2;
pub(super) mod protobuf;
pub(super) mod query;
pub(super) mod render;
pub(super) mod request;
pub(super) mod response;
pub(super) mod table;
