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
      - uses: actions/setup-go@v7
        with: {go-version-file: simulator/tests/check/go/go.mod, cache: false}
      - uses: actions/setup-python@v6
        with: {python-version: "3.15"}
      - uses: taiki-e/install-action@v2
        with: {tool: cargo-deny}
      - run: .ci/run

  standalone:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/rust
      - uses: Swatinem/rust-cache@v2
      - run: .ci/standalone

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

  all-scenarios:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: {name: program, path: bin}
      - run: chmod +x bin/scenarios
      - run: bin/scenarios run --all --quiet --jobs "$(nproc)"
      - run: bin/scenarios run --allow-untested --quiet --jobs "$(nproc)" scenarios/regressions/*.scenario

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
