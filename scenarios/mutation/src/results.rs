//! The results of a mutation testing run, which are saved to a file between stages, and their report.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, fs,
    io::ErrorKind,
    path::Path,
};

use serde::{Deserialize, Serialize};

use crate::{
    error::{Error, RESULTS_FILE},
    instrument::Mutant,
};

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct MutationResults {
    /// The number of mutants that the sample was drawn from.
    pub population: usize,
    pub mutants: Vec<Mutant>,
    pub stages: Vec<MutationStageResult>,
}

/// The results of one stage of mutation testing. A stage runs a set of test commands against the mutants that no
/// earlier stage has caught.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct MutationStageResult {
    pub name: String,
    /// The IDs of the mutants that these tests can detect at all: the mutated condition was evaluated, and the mutant
    /// would have changed its value at least once.
    pub reached: BTreeSet<usize>,
    /// For each caught mutant, the command that failed.
    pub caught: BTreeMap<usize, String>,
}

impl MutationResults {
    pub(crate) fn load() -> Result<Self, Error> {
        match fs::read(RESULTS_FILE) {
            Ok(json) => Ok(serde_json::from_slice(&json)?),
            Err(why) if why.kind() == ErrorKind::NotFound => Err(Error::NotInstrumented),
            Err(why) => Err(Error::File(RESULTS_FILE.into(), why)),
        }
    }

    pub(crate) fn save(&self) -> Result<(), Error> {
        fs::write(RESULTS_FILE, serde_json::to_vec_pretty(self)?)
            .map_err(Error::wrap_io_error_for(Path::new(RESULTS_FILE)))
    }

    pub(crate) fn uncaught_mutant_ids(&self) -> Vec<usize> {
        let is_caught = |id: &usize| self.stages.iter().any(|it| it.caught.contains_key(id));
        (0..self.mutants.len()).filter(|id| !is_caught(id)).collect()
    }

    fn describe_outcome(&self, id: usize) -> String {
        let caught = self.stages.iter().find_map(|it| Some((&it.name, it.caught.get(&id)?)));
        match caught {
            Some((stage, command)) => format!("caught by {stage}: {command}"),
            None if self.stages.iter().any(|it| it.reached.contains(&id)) => "survived".to_owned(),
            None => {
                "survived, because the tests either never evaluate this condition, or evaluate \
                 it only when it already has the forced value"
                    .to_owned()
            }
        }
    }
}

impl fmt::Display for MutationResults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (id, Mutant { file, line, guard, forced, .. }) in self.mutants.iter().enumerate() {
            writeln!(
                f,
                "mutant {id} at {}:{line}: `{guard}` is forced to {forced}",
                file.display()
            )?;
            writeln!(f, "    {}", self.describe_outcome(id))?;
        }
        writeln!(
            f,
            "{} of {} possible mutants were sampled for testing",
            self.mutants.len(),
            self.population
        )?;
        for stage in &self.stages {
            writeln!(f, "{} caught by {}", stage.caught.len(), stage.name)?;
        }
        writeln!(f, "{} survived", self.uncaught_mutant_ids().len())
    }
}
