//! Mistakes in the inputs, and inputs as people save them.

use std::{fs, path::Path};

use super::{Language::Go, check_fault, folder, run_simulator};

const WEBSITE: &str = "apiVersion: example.com/v1\nkind: Website\nmetadata: {name: blog}\n";

/// Checks the Go controller and its webhook with one step.
fn assert_step(content: &[u8], code: i32, says: &str) {
    let steps = tempfile::tempdir().unwrap();
    fs::write(steps.path().join("my step.YML"), content).unwrap();
    fs::write(steps.path().join("README.md"), "# not a step").unwrap();
    let options = ["--install", "webhook.yaml", "--steps", steps.path().to_str().unwrap()];
    let Some(outcome) = check_fault(Go, "", "step 1: restart before", &options) else { return };
    outcome.assert(code, &[says]);
}

#[test]
fn a_step_may_be_saved_on_windows() {
    let text =
        format!("\u{feff}{WEBSITE}spec: {{title: a, replicas: 1}}\n---\n").replace('\n', "\r\n");
    assert_step(
        &text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>(),
        0,
        "1 = my step.YML",
    );
}

#[test]
fn a_step_that_is_rejected_is_bad_input() {
    for (content, says) in [
        (format!("{WEBSITE}spec: {{replicas: 1}}"), "a title is required"),
        (format!("{WEBSITE}spec: {{title: a, replica: 1}}"), ".spec.replica"),
        (WEBSITE.replace("Website", "Webseite"), "no kind \"Webseite\""),
        (WEBSITE.replace("name:", "generateName:"), "has no metadata.name"),
        (format!("{WEBSITE}spec: ["), "cannot parse the manifest"),
    ] {
        assert_step(content.as_bytes(), 64, says);
    }
}

#[test]
fn a_mistake_on_the_command_line_is_bad_input() {
    for (arguments, says) in [
        ("--steps steps -- true", "--install"),
        ("--install missing.yaml --steps steps -- true", "failed to read missing.yaml"),
        ("--install webhook.yaml --steps steps -- true", "has no Deployment"),
        ("--install install.yaml --steps go -- true", "no .yaml, .yml or .json file"),
        ("--install install.yaml --steps steps -- bin/missing", "no such executable file"),
        (
            "--install install.yaml --steps steps --container a -- true",
            "--container: websites/manager",
        ),
        ("--install install.yaml --steps steps --ignore /data -- true", "Secret:/data/password"),
        ("--install install.yaml --steps steps --invariant ( -- true", "--invariant \"(\""),
    ] {
        let arguments: Vec<&str> = ["check"].into_iter().chain(arguments.split(' ')).collect();
        let Some(outcome) = run_simulator(&arguments) else { return };
        outcome.assert(64, &[says]);
    }
}

#[test]
fn a_misspelt_kind_or_variable_is_bad_input() {
    for options in [["--ignore", "secrets"], ["--invariant", "pod.size() < 9"]] {
        let Some(outcome) = check_fault(Go, "", "none", &options) else { return };
        outcome.assert(64, &[options[0]]);
    }
}

#[test]
fn a_pod_that_cannot_start_is_explained() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let manifest = fs::read_to_string(folder().join("install.yaml")).unwrap();
    fs::write(&file, manifest.replace(", optional: true", "")).unwrap();
    let arguments =
        ["check", "--install", file.path().to_str().unwrap(), "--steps", "steps", "--", "true"];
    let Some(outcome) = run_simulator(&arguments) else { return };
    outcome.assert(64, &["secret \"webhook\" not found"]);
}

#[test]
fn volumes_never_change_the_files_of_the_host() {
    let host = tempfile::tempdir().unwrap();
    let path = |name: &str| host.path().join(name).display().to_string();
    let files = ["settings/image", "scratch/other/file", "scratch/needed/file"].map(path);
    for file in &files {
        fs::create_dir_all(Path::new(file).parent().unwrap()).unwrap();
        fs::write(file, "host").unwrap();
    }
    let mounts = format!(
        "mountPath: {}}}\n            - {{name: scratch, mountPath: {}}}",
        &path("no/../settings")[1..],
        path("scratch")
    );
    let manifest = fs::read_to_string(folder().join("install.yaml")).unwrap();
    let manifest = manifest.replace("mountPath: /etc/websites}", &mounts)
        + "        - {name: scratch, emptyDir: {}}\n";
    fs::write(path("install.yaml"), manifest).unwrap();
    let script =
        "cd $0; echo $(cat settings/image scratch/*/file); rm -rf scratch/* 2>/dev/null; exit 3";
    let (install, root) = (path("install.yaml"), path(""));
    let arguments = [
        "check",
        "--install",
        &install,
        "--steps",
        "steps",
        "--",
        "sh",
        "-c",
        script,
        &root,
        &files[2],
    ];
    let Some(outcome) = run_simulator(&arguments) else { return };
    outcome.assert(5, &["  nginxhost\n"]);
    assert_eq!(files.map(|it| fs::read_to_string(it).unwrap()), ["host"; 3]);
}
