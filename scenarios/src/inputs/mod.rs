//! The inputs that a user can give the operator: spec fields, annotations and manifests.
//!
//! `table.yaml` lists test values for each input. The generator of unscripted (random) scenarios picks values from this
//! table. The checks use it to decide whether a spec is valid, independently of the operator's own validation.

pub(crate) mod placeholder;
mod table;
#[cfg(test)]
mod tests;
mod validity;
mod yaml;

pub(crate) use table::{
    AnnotationTestInputs, INPUT_TABLE, ScenarioInputTable, ScenarioOpeningLines,
    TestValuesForSpecField, WhenInputCanBeSet,
};
pub(crate) use validity::SpecValidity;
pub use yaml::YamlFlowMapping;
