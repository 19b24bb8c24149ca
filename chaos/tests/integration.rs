//! Tests of the clients and checkers against real programs.

mod real_etcd;
