//! Runs the commands of a page in one bash session, and checks their output.
//!
//! Invariants: a session inherits only the PATH, so it cannot use the developer's kubeconfig or credentials. No process
//! of its group outlives it.

use std::{env, fs, path::Path, process::Stdio, time::Duration};

use tokio::{process::Command, runtime::Builder, time::timeout};

use crate::{
    Outcome,
    commands::{self, Step, has_match, quote},
    page::{Page, repository_root},
    playground::Playground,
    programs,
};

/// Far above a page's usual time, for loaded machines.
const SESSION_TIMEOUT: Duration = Duration::from_secs(900);

pub(crate) fn check(page: &Page) -> Outcome {
    let steps = commands::steps(page)?;
    let folder = tempfile::tempdir().expect("a folder");
    let root = folder.path();
    for name in ["bin", "home", "output", "tmp", "work"] {
        fs::create_dir(root.join(name)).expect("a folder");
    }
    programs::link_built(&root.join("bin")).map_err(|error| format!("{page}: {error}"))?;
    let uses = |name: &str| steps.iter().any(|step| step.command.contains(name));
    for name in ["kubectl", "etcdctl"] {
        if uses(name) && !programs::link_installed(&root.join("bin"), name) {
            return skip(page, name);
        }
    }
    fs::write(root.join("session.sh"), script(root, &steps)).expect("a file");
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let ended = runtime.block_on(run(root, uses("kubectl")));
    check_steps(page, root, &steps, ended)
}

fn skip(page: &Page, program: &str) -> Outcome {
    if env::var_os("GITHUB_ACTIONS").is_some() {
        return Err(format!("{page}: {program} is not installed"));
    }
    crate::skipped::report_skipped(format!("{page}: {program} is not installed"));
    Ok(())
}

/// Writes a script in which step N creates `output/N` when it starts, and which exits at the first step that fails.
fn script(root: &Path, steps: &[Step]) -> String {
    let quote_path = |path: &Path| quote(&path.to_string_lossy());
    let copied = ["examples", "kind-config"].map(|it| quote_path(&repository_root().join(it)));
    let mut script =
        format!("set -eo pipefail\n{}\ncp -R {} .\n", programs::SHELL_FUNCTIONS, copied.join(" "));
    for (index, step) in steps.iter().enumerate() {
        let output = quote_path(&root.join(format!("output/{index}")));
        let group = format!("{{ {}\n}} >{output} 2>&1", step.command);
        script += &if step.must_fail {
            // 127 means that the command did not run.
            format!("if {group}; then exit 1; elif [[ $? == 127 ]]; then exit 127; fi\n")
        } else {
            // `set -e` alone ignores a failure on the left of `&&`.
            format!("{group}\n(exit $?)\n")
        };
    }
    script + &format!(": >{}\n", quote_path(&root.join(format!("output/{}", steps.len()))))
}

async fn run(root: &Path, needs_playground: bool) -> Outcome {
    if !needs_playground {
        return run_bash(root).await;
    }
    let started = timeout(SESSION_TIMEOUT, Playground::start(&root.join("kubeconfig"))).await;
    let playground = started.map_err(|_| "the playground did not start")??;
    let ended = run_bash(root).await;
    playground.stop().and(ended)
}

async fn run_bash(root: &Path) -> Outcome {
    let path = format!("{}:{}", root.join("bin").display(), env::var("PATH").unwrap_or_default());
    let mut bash = Command::new("bash");
    bash.arg(root.join("session.sh")).current_dir(root.join("work")).stdin(Stdio::null());
    bash.env_clear().env("PATH", path).env("KUBECONFIG", root.join("kubeconfig"));
    bash.env("HOME", root.join("home")).env("TMPDIR", root.join("tmp"));
    let mut child = bash.process_group(0).spawn().expect("bash starts");
    let group = child.id().expect("a process ID");
    let ended = timeout(SESSION_TIMEOUT, child.wait()).await;
    // This fails if the group is already empty.
    let _ = Command::new("bash").arg("-c").arg(format!("kill -KILL -- -{group}")).output().await;
    let _ = child.wait().await;
    let status =
        ended.map_err(|_| format!("timed out after {SESSION_TIMEOUT:?}"))?.expect("a status");
    if status.success() { Ok(()) } else { Err(status.to_string()) }
}

/// Reports the first step that did not end as documented.
fn check_steps(page: &Page, root: &Path, steps: &[Step], ended: Outcome) -> Outcome {
    let read_output = |index: usize| fs::read(root.join(format!("output/{index}"))).ok();
    for (index, step) in steps.iter().enumerate() {
        let output = read_output(index).unwrap_or_default();
        let output = String::from_utf8_lossy(&output);
        let fail =
            |line, why: &str| Err(format!("{page}:{line}: {why}\n$ {}\n{output}", step.command));
        if read_output(index + 1).is_none() {
            let what =
                if step.must_fail { "the command must run and fail" } else { "the command failed" };
            let how = ended.err().unwrap_or_else(|| "exited".to_owned());
            return fail(step.line, &format!("{what} (session: {how})"));
        }
        if let Some((line, pattern)) = step.expected.iter().find(|(_, it)| !has_match(&output, it))
        {
            return fail(*line, &format!("the output lacks `{pattern}`"));
        }
    }
    ended.map_err(|error| format!("{page}: {error}"))
}
