# A tag such as v0.1.0 publishes a release: the files from kind-config/release, with an SBOM, a signature and provenance.
# It also pushes and signs the image (amd64 and arm64) and the chart. Signing is keyless, with this workflow as the identity.
# The image and chart go to ghcr.io, under the repository's owner. To use another registry, set the repository variable
# IMAGE_REPOSITORY (such as registry.example.org/etcd-operator) and the secrets REGISTRY_USER and REGISTRY_PASSWORD.
name: Release
on:
  push: {tags: ["v*"]}
permissions: {}

jobs:
  # One job for each Cargo build in kind-config/static. They differ in target, features or flags, so they share little.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions: {contents: read}
    strategy:
      matrix:
        architecture: [amd64, arm64]
        programs: [operator, kubectl-etcd, scenarios simulator]
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - name: Check that the tag names the version in Cargo.toml
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - uses: ./.github/actions/rust
      - name: Install the arm64 cross compiler
        if: matrix.architecture == 'arm64'
        run: |
          rustup target add aarch64-unknown-linux-gnu
          sudo apt-get update && sudo apt-get install -y gcc-aarch64-linux-gnu
      - name: Set the repository that kubectl-etcd links to
        run: sed -i "s|^repository = .*|repository = \"$GITHUB_SERVER_URL/$GITHUB_REPOSITORY\"|" Cargo.toml
      - run: kind-config/static ${{ matrix.architecture }} programs/${{ matrix.architecture }} ${{ matrix.programs }}
        env: {BUILD_COMMIT: "${{ github.sha }}"}
      - uses: actions/upload-artifact@v7
        with:
          name: programs-${{ strategy.job-index }}
          path: programs
          retention-days: 7
          overwrite: true

  # Compiles nothing, so no dependency's build script runs with these permissions.
  release:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write # the release
      packages: write # image and chart
      id-token: write # signatures
      attestations: write # provenance
    env:
      IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY || format('ghcr.io/{0}/etcd-operator', github.repository_owner) }}
      SYFT_CHECK_FOR_APP_UPDATE: "false"
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: actions/download-artifact@v8
        with: {pattern: programs-*, path: programs, merge-multiple: true}
      - uses: sigstore/cosign-installer@v4.1.2 # there is no v4 tag
      - uses: anchore/sbom-action/download-syft@v0
      - name: Assemble and sign the release files
        run: |
          version=${GITHUB_REF_NAME#v}
          PROGRAMS=programs IMAGE_REPOSITORY=${IMAGE_REPOSITORY,,} kind-config/release "$version" release
          cd release
          syft scan file:../Cargo.lock --source-name etcd-operator --source-version "$version" \
            -o "spdx-json=etcd-operator-$version.spdx.json"
          sha256sum "etcd-operator-$version.spdx.json" >>SHA256SUMS
          cosign sign-blob --yes --bundle SHA256SUMS.sigstore.json SHA256SUMS
      - name: Push and sign the image and chart
        id: push
        env:
          REGISTRY_USER: ${{ vars.IMAGE_REPOSITORY && secrets.REGISTRY_USER || github.actor }}
          REGISTRY_PASSWORD: ${{ vars.IMAGE_REPOSITORY && secrets.REGISTRY_PASSWORD || github.token }}
        run: |
          version=${GITHUB_REF_NAME#v}
          image=${IMAGE_REPOSITORY,,}
          charts=${image%/*}/charts
          for login in "skopeo login" "helm registry login" "cosign login"; do
            $login --username "$REGISTRY_USER" --password-stdin "${image%%/*}" <<<"$REGISTRY_PASSWORD"
          done
          skopeo copy --all --digestfile digest \
            "oci-archive:release/etcd-operator-image-$version.tar" "docker://$image:$version"
          helm push "release/etcd-operator-$version.tgz" "oci://$charts" 2>&1 | tee pushed
          chart=$(sed -n 's/^Digest: //p' pushed)
          cosign sign --yes --recursive "$image@$(cat digest)"
          cosign sign --yes "$charts/etcd-operator@$chart"
          echo "image=$image" >>"$GITHUB_OUTPUT"
          echo "digest=$(cat digest)" >>"$GITHUB_OUTPUT"
      - name: Attest the provenance of the files
        uses: actions/attest-build-provenance@v4
        with: {subject-checksums: release/SHA256SUMS}
      - name: Attest the provenance of the image
        uses: actions/attest-build-provenance@v4
        with:
          subject-name: ${{ steps.push.outputs.image }}
          subject-digest: ${{ steps.push.outputs.digest }}
          push-to-registry: true
          create-storage-record: false # needs another permission, and works only in organizations
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes release/*
        env: {GH_TOKEN: "${{ github.token }}"}
