//! Reads the manifests of the installation and of the steps.

mod certificates;
mod files;
mod installation;
mod steps;
mod workload;

pub(crate) use self::{installation::Installation, steps::Steps};
