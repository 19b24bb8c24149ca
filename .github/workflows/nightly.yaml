name: Nightly
on:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch:
permissions: {contents: read}

jobs:
  fuzz:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v4
      - uses: Swatinem/rust-cache@v2
      - run: rustup component add llvm-tools
      - run: scenarios/campaign/build
        env: {BUILD_COMMIT: "${{ github.sha }}"}
      - run: >
          target/guided/scenarios fuzz --seed $(( $(date +%s) / 86400 * 20000 )) --seeds 20000
          --for 3h --jobs 4 --keep-going --html --out found --junit report.xml
      - if: ${{ !cancelled() }}
        uses: ./.github/actions/scenarios
        with: {program: target/guided/scenarios, for: 1m}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: found
          path: |
            found
            report.xml

  advisories:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - uses: taiki-e/install-action@v2
        with: {tool: cargo-deny}
      - run: cargo deny check advisories

  etcd-release:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - run: .ci/etcd-release
