//! The whole control plane in virtual time, with containers that follow a script.

mod collecting;
mod faults;
mod places;
mod pods;
mod quotas;
mod scheduling;
mod services;
mod sets;
mod storage;
mod workers;
mod workloads;
mod world;
