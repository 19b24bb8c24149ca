# The version is not in a rust-toolchain file, because that would make every local build download a toolchain.
name: Rust
description: Installs the Rust version in `.ci/rust-version` and selects it for the rest of the job.
inputs:
  components:
    description: Comma-separated rustup components to install as well.
    default: ""
runs:
  using: composite
  steps:
    - shell: bash
      env:
        COMPONENTS: ${{ inputs.components }}
      run: |
        version=$(cat "$GITHUB_ACTION_PATH/../../../.ci/rust-version")
        rustup toolchain install "$version" --profile minimal --no-self-update ${COMPONENTS:+--component "$COMPONENTS"}
        echo "RUSTUP_TOOLCHAIN=$version" >>"$GITHUB_ENV"
