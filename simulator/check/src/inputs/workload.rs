//! Finds the container that the user's command stands for, and builds the program's command line.

use std::path::Path;

use serde_json::Value;
use simulator_kubernetes::{ResolvedContainer, object::Meta};

use crate::error::CheckError;

const DEFAULT_CONTAINER_ANNOTATION: &str = "kubectl.kubernetes.io/default-container";

struct Candidate<'a> {
    index: usize,
    workload: &'a Value,
    container: &'a Value,
}

impl Candidate<'_> {
    fn name(&self) -> String {
        format!("{}/{}", self.workload.name(), self.container.text("/name"))
    }

    fn is_default(&self) -> bool {
        let default = self.workload["spec"]["template"].annotation(DEFAULT_CONTAINER_ANNOTATION);
        self.container["name"] == default.unwrap_or("manager")
    }

    fn runs(&self, program: &str) -> bool {
        let names = [self.container.text("/command/0"), self.container.text("/name")];
        names.iter().any(|it| Path::new(it).file_name() == Path::new(program).file_name())
    }
}

/// Returns the position of the controller's workload in `objects`, and the name of its container.
pub(super) fn find_controller(
    objects: &[Value],
    chosen: Option<&str>,
    program: &str,
) -> Result<(usize, String), CheckError> {
    let workloads = objects.iter().enumerate();
    let workloads =
        workloads.filter(|(_, it)| ["Deployment", "StatefulSet"].contains(&it.text("/kind")));
    let candidates = workloads.flat_map(|(index, workload)| {
        let containers = workload.items("/spec/template/spec/containers").iter();
        containers.map(move |container| Candidate { index, workload, container })
    });
    let mut candidates: Vec<_> = candidates.collect();
    let names: Vec<String> = candidates.iter().map(Candidate::name).collect();
    candidates
        .retain(|it| chosen.is_none_or(|name| name == it.workload.name() || name == it.name()));
    let hints: [&dyn Fn(&Candidate) -> bool; 2] = [&|it| it.runs(program), &|it| it.is_default()];
    for hint in hints {
        if candidates.iter().any(hint) {
            candidates.retain(hint);
        }
    }
    let problem = match candidates.as_slice() {
        [only] => return Ok((only.index, only.container.text("/name").to_owned())),
        _ if names.is_empty() => return Err(CheckError::NoWorkload),
        [] => "--install has none of that name",
        _ => "--install has several",
    };
    Err(CheckError::AmbiguousContainer { problem, candidates: names })
}

/// `command` replaces the container's `command`, and is followed by its `args`. If it is only a program, the flags
/// that directly follow the container's program are kept too.
pub(super) fn command_line(command: &[String], container: &ResolvedContainer) -> Vec<String> {
    let flags = container.command.get(1..).unwrap_or_default();
    let keeps_flags = command.len() == 1 && flags.first().is_some_and(|it| it.starts_with('-'));
    [command, if keeps_flags { flags } else { &[] }, &container.args].concat()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn deployment(name: &str, containers: &Value) -> Value {
        json!({"kind": "Deployment", "metadata": {"name": name}, "spec": {"template": {"spec": {"containers": containers}}}})
    }

    #[test]
    fn the_container_is_the_one_with_the_same_program_or_the_chosen_one() {
        let objects = [
            deployment(
                "a",
                &json!([{"name": "proxy"}, {"name": "main", "command": ["/usr/bin/a"]}]),
            ),
            deployment("b", &json!([{"name": "main"}])),
        ];
        assert_eq!(find_controller(&objects, None, "bin/a").unwrap(), (0, "main".to_owned()));
        assert_eq!(find_controller(&objects, Some("b"), "bin/a").unwrap(), (1, "main".to_owned()));
        let error = find_controller(&objects, None, "python").unwrap_err().to_string();
        assert!(error.ends_with("--container: a/proxy, a/main, b/main"), "{error}");
    }

    #[test]
    fn the_command_replaces_the_entry_point_and_keeps_the_flags() {
        let words = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        for (given, command, expected) in [
            ("bin/manager", "/manager --elect", "bin/manager --elect --arg"),
            ("./main.py", "python /app/main.py", "./main.py --arg"),
            ("java -jar a.jar", "java -jar /app.jar", "java -jar a.jar --arg"),
        ] {
            let (env, files, sub_path_files) = Default::default();
            let container = ResolvedContainer {
                command: words(command),
                args: words("--arg"),
                env,
                files,
                sub_path_files,
            };
            assert_eq!(command_line(&words(given), &container), words(expected));
        }
    }
}
