# A tag such as v0.1.0 makes a release: the files of kind-config/release, with an SBOM, a signature and provenance; and in a
# registry the image, for amd64 and arm64, and the chart, both signed. Nobody needs a key: signatures name this workflow.
# Image and chart go to ghcr.io, beside the repository. Where the repository variable IMAGE_REPOSITORY names another place, such
# as registry.example.org/etcd-operator, REGISTRY_USER pushes there with REGISTRY_PASSWORD (secrets).
name: Release
on:
  push: {tags: ["v*"]}
permissions: {}

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: write # the release
      packages: write # image and chart
      id-token: write # signatures
      attestations: write # provenance
    env:
      BUILD_COMMIT: ${{ github.sha }}
      GH_TOKEN: ${{ github.token }}
      IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY || format('ghcr.io/{0}/etcd-operator', github.repository_owner) }}
      SYFT_CHECK_FOR_APP_UPDATE: "false"
    steps:
      - uses: actions/checkout@v4
      - uses: sigstore/cosign-installer@v4
      - uses: anchore/sbom-action/download-syft@v0
      - name: Get a compiler for arm64
        run: |
          rustup target add aarch64-unknown-linux-gnu
          sudo apt-get update && sudo apt-get install -y gcc-aarch64-linux-gnu
      - name: Make the files
        run: |
          version=${GITHUB_REF_NAME#v}
          IMAGE_REPOSITORY=${IMAGE_REPOSITORY,,} kind-config/release "$version" release
          cd release
          syft scan file:../Cargo.lock --source-name etcd-operator --source-version "$version" \
            -o "spdx-json=etcd-operator-$version.spdx.json"
          sha256sum "etcd-operator-$version.spdx.json" >>SHA256SUMS
          cosign sign-blob --yes --bundle SHA256SUMS.sigstore.json SHA256SUMS
      - name: Push image and chart, and sign them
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
      - name: Say where the files come from
        uses: actions/attest-build-provenance@v2
        with: {subject-checksums: release/SHA256SUMS}
      - name: Say where the image comes from
        uses: actions/attest-build-provenance@v2
        with:
          subject-name: ${{ steps.push.outputs.image }}
          subject-digest: ${{ steps.push.outputs.digest }}
          push-to-registry: true
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes release/*
