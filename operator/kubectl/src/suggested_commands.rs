//! Adds the user's connection flags to the kubectl commands in the plugin's output, including those that the operator
//! wrote into conditions. Without the flags, a pasted command could address another cluster or act as another user.

use std::{fmt::Write, path};

use kubectl_etcd::connect::ConnectOptions;
use operator::k8s::shell::quote_for_shell;

const COMMAND_START: &str = "`kubectl ";

/// The flags that select the Kubernetes cluster, the namespace and the user, each with its quoted value.
pub(crate) struct FlagsToRepeat(Vec<(&'static str, String)>);

impl FlagsToRepeat {
    pub(crate) fn new(options: &ConnectOptions) -> Self {
        // The user may paste the command in another directory.
        let kubeconfig = options.kubeconfig.as_ref().map(|file| {
            path::absolute(file).unwrap_or_else(|_| file.clone()).display().to_string()
        });
        let single = [
            ("-n", options.namespace.as_ref()),
            ("--context", options.context.as_ref()),
            ("--kubeconfig", kubeconfig.as_ref()),
            ("--as", options.impersonate.as_ref()),
        ];
        let groups = options.impersonate_groups.iter().map(|it| ("--as-group", Some(it)));
        let given = single.into_iter().chain(groups).filter_map(|(flag, value)| {
            value.filter(|it| !it.is_empty()).map(|it| (flag, quote_for_shell(it)))
        });
        Self(given.collect())
    }

    /// Returns `text` with the flags added to each kubectl command in backticks. A command keeps its own flags.
    pub(crate) fn add_to_commands(&self, text: &str) -> String {
        let mut parts = text.split(COMMAND_START);
        let mut result = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let Some((command, _)) = part.split_once('`').filter(|(it, _)| !it.contains('\n'))
            else {
                // The command was truncated, as in a long event.
                let _ = write!(result, "{COMMAND_START}{part}");
                continue;
            };
            // kubectl does not read the arguments after `--`.
            let (arguments, rest) = part.split_at(command.find(" -- ").unwrap_or(command.len()));
            let _ = write!(result, "{COMMAND_START}{arguments}");
            for (flag, value) in &self.0 {
                if !arguments.split(' ').any(|word| word == *flag) {
                    let _ = write!(result, " {flag} {value}");
                }
            }
            result.push_str(rest);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_gets_the_flags_that_it_lacks() {
        let flags = FlagsToRepeat::new(&ConnectOptions {
            namespace: Some("shop".to_owned()),
            context: Some(String::new()),
            impersonate: Some("Ann Lee".to_owned()),
            ..ConnectOptions::default()
        });
        assert_eq!(
            flags.add_to_commands("`kubectl get pods`, `ls` or `kubectl -n ops exec a -- ls -l`."),
            "`kubectl get pods -n shop --as 'Ann Lee'`, `ls` or \
             `kubectl -n ops exec a --as 'Ann Lee' -- ls -l`."
        );
        let truncated = "run `kubectl get po\nanother event about `demo`";
        assert_eq!(flags.add_to_commands(truncated), truncated);
    }
}
