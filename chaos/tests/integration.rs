//! Tests of the clients and checkers against real programs.

#[allow(deprecated)]
mod real_etcd;
