name: CI
on:
  push: {branches: [main]}
  pull_request:
permissions: {contents: read}
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    name: test (${{ matrix.etcd }})
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      matrix:
        include:
          - {etcd: 3.5.21, etcdctl: 3.5.21}
          - {etcd: 3.6.16, etcdctl: 3.6.16}
          - {etcd: 3.7.5, etcdctl: 3.6.16} # etcdctl 3.7 has no recordings
      fail-fast: false
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/rust
        with: {components: "clippy,rustfmt"}
      - uses: Swatinem/rust-cache@v2
      - uses: ./.github/actions/test-tools
        with:
          etcd: ${{ matrix.etcd }}
          etcdctl: ${{ matrix.etcdctl }}
      - uses: taiki-e/install-action@v2
        with: {tool: cargo-deny}
      - run: .ci/run

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/rust
      - uses: Swatinem/rust-cache@v2
      - run: cargo build --locked --release --workspace --bin scenarios
        env: {BUILD_COMMIT: "${{ github.sha }}"}
      - uses: actions/upload-artifact@v7
        with: {name: program, path: target/release/scenarios, retention-days: 7, overwrite: true}

  scenarios:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      matrix:
        shard: [1, 2, 3, 4]
      fail-fast: false
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: {name: program, path: bin}
      - run: chmod +x bin/scenarios
      - uses: ./.github/actions/scenarios
        with:
          program: bin/scenarios
          shard: ${{ matrix.shard }}/4
          for: 5m
          shrink: false

  merge:
    needs: [build, scenarios]
    if: ${{ !cancelled() && needs.build.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: {name: program, path: bin}
      - run: chmod +x bin/scenarios
      - uses: ./.github/actions/merge
        with: {program: bin/scenarios}

  oldest-rust:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: Swatinem/rust-cache@v2
      - run: rustup toolchain install 1.90 --profile minimal && cargo +1.90 check --workspace

  rust-api:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - uses: ./.github/actions/rust
      - uses: taiki-e/install-action@v2
        with: {tool: cargo-semver-checks@0.51.0} # must read the rustdoc format of .ci/rust-version
      # `--workspace` skips crates with `publish = false`. Without `--release-type`, version 0.2 could break anything.
      - name: Compare the public API with the latest release
        env:
          # Otherwise each crate gets its own target directory, and its dependencies are checked again. Do not cache it:
          # both sides write the same rustdoc file, so a side that Cargo skips as fresh would read the other's.
          CARGO_TARGET_DIR: ${{ runner.temp }}/target
          CARGO_INCREMENTAL: "0"
          CARGO_PROFILE_DEV_DEBUG: "false" # the tool builds outside the workspace, without its profiles
        run: |
          tag=$(git for-each-ref --count=1 --sort=-version:refname --format='%(refname:short)' 'refs/tags/v*')
          cargo semver-checks --baseline-rev "${tag:-8db1c1e6}" --release-type minor \
            -p benches -p chaos -p etcd-database -p kubectl-etcd -p model -p operator -p scenarios \
            -p simulator -p simulator-etcd -p simulator-kubernetes -p simulator-net

  kind:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/rust
      - uses: Swatinem/rust-cache@v2
      - uses: helm/kind-action@v1
        with: {install_only: true}
      - run: PROFILE=dev kind-config/up
      - run: |
          kubectl scale etcdcluster demo --replicas 3
          kubectl wait etcdcluster/demo --for=jsonpath='{.status.readyReplicas}'=3 --timeout=180s
          kubectl delete etcdcluster demo
      - uses: actions/download-artifact@v8
        with: {name: program, path: bin}
      - name: Run fault scenarios against the deployed operator
        run: |
          chmod +x bin/scenarios
          bin/scenarios run cut-off-while-growing data-lost-with-its-pod killed-while-tls-goes --world kube --commands kind-config/commands.yaml
      - name: Install with the Helm chart and create a cluster
        run: |
          kubectl delete -k kind-config
          helm install etcd-operator kind-config/chart -n etcd-operator-system --create-namespace --skip-crds --wait
          kubectl apply -f kind-config/sample.yaml
          kubectl wait --for=condition=Ready etcdcluster/demo --timeout=180s
      - if: failure()
        run: kubectl get events -A; kubectl describe etcdclusters; kubectl -n etcd-operator-system logs deploy/etcd-operator
