//! Tests that run in a deterministic simulation. They share one binary to save build time.

#[allow(deprecated)]
mod runtime;
mod shipped_roles;
