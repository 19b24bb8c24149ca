//! Tests that run in a deterministic simulation. They share one binary to save build time.

mod runtime;
mod shipped_roles;
