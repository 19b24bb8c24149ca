//! The inputs that a user can give the operator: spec fields, annotations and manifests.
//!
//! `table.yaml` lists values for each of them. The unscripted generator draws from it, and the oracles use it to decide
//! whether a spec is valid without asking the operator's own validation.

pub(crate) mod placeholder;
mod table;
#[cfg(test)]
mod tests;
mod validity;
mod yaml;

pub(crate) use table::{Annotation, Field, InputTable, InputTiming, ScenarioPrefix, TABLE};
pub(crate) use validity::Validity;
pub use yaml::{InvalidYaml, Yaml};
