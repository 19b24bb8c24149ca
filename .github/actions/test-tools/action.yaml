name: Test tools
description: Installs the real programs that the tests use, which are etcd, etcdutl, etcdctl, kubectl and promtool.
inputs:
  etcd:
    description: The version of etcd and etcdutl.
    default: 3.6.18
  etcdctl:
    description: The version of etcdctl. It must have recordings in `simulator/tests/etcdctl/recorded`.
    default: 3.6.16
runs:
  using: composite
  steps:
    - name: Allow the user namespaces that real etcd processes run in
      shell: bash
      run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
    - name: Install etcd, etcdutl, etcdctl and kubectl
      shell: bash
      env:
        ETCD: ${{ inputs.etcd }}
        ETCDCTL: ${{ inputs.etcdctl }}
      run: |
        tools=$RUNNER_TEMP/tools
        mkdir "$tools"
        # Tests that accept any version search the PATH. The others read a variable for each minor version, such as
        # ETCD_BIN_3_6; those for 3.5 have no suffix.
        install_from_release() {
          local version=$1 name=etcd-v$1-linux-amd64 minor=${1%.*} suffix='' program
          [ "$minor" = 3.5 ] || suffix=_${minor/./_}
          shift
          curl -fsSL "https://github.com/etcd-io/etcd/releases/download/v$version/$name.tar.gz" |
            tar xz --strip-components=1 -C "$tools" "${@/#/$name/}"
          for program; do echo "${program^^}_BIN$suffix=$tools/$program" >>"$GITHUB_ENV"; done
        }
        install_from_release "$ETCD" etcd etcdutl
        install_from_release "$ETCDCTL" etcdctl
        curl -fsSL -o "$tools/kubectl" https://dl.k8s.io/release/v1.32.4/bin/linux/amd64/kubectl
        chmod +x "$tools/kubectl"
        "$tools/etcd" --version
        "$tools/etcdctl" version
        "$tools/kubectl" version --client
        echo "$tools" >>"$GITHUB_PATH"
    - name: Install promtool for the alert tests
      shell: bash
      run: sudo apt-get update && sudo apt-get install -y --no-install-recommends prometheus
