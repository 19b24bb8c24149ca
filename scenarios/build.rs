//! Checks the build flags, and generates the list of built-in scenarios from `files/*.scenario`.

use std::{env, error::Error, fmt::Write, fs, path::Path};

const MISSING_FLAG: &str = "simulations need `--cfg tokio_unstable`: add it to RUSTFLAGS. With `cargo install --git`, \
     also install protoc (Debian: protobuf-compiler). A checkout needs neither, unless RUSTFLAGS or \
     `target.*.rustflags` overrides its .cargo/config.toml.";

fn main() -> Result<(), Box<dyn Error>> {
    if env::var_os("CARGO_CFG_TOKIO_UNSTABLE").is_none() {
        println!("cargo::error={MISSING_FLAG}");
    }
    println!("cargo::rerun-if-changed=files");
    let mut files = Vec::new();
    for entry in fs::read_dir("files")? {
        files.push(entry?.file_name().to_string_lossy().into_owned());
    }
    // Run numbers depend on this order, so it must not vary with the file system.
    files.sort();
    let mut list = String::from("&[\n");
    // Editors leave hidden lock files with the same extension.
    for file in files.iter().filter(|file| !file.starts_with('.')) {
        let Some(name) = file.strip_suffix(".scenario") else { continue };
        let path = format!(r#"concat!(env!("CARGO_MANIFEST_DIR"), "/files/", {file:?})"#);
        writeln!(list, "    ({name:?}, include_str!({path})),")?;
    }
    list.push_str("]\n");
    let out_dir = env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?;
    fs::write(Path::new(&out_dir).join("built_in.rs"), list)?;
    Ok(())
}
