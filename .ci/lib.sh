# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# What .ci/run and .ci/nightly share. Source this file from the repository root.
#
# When the script exits, for whatever reason, it stops its jobs and its cluster, and then prints one
# line for each step that ended.

# A skipped test now fails. See hack/stricttest.
export CI=true
# The package tzdata would ask for a time zone.
export DEBIAN_FRONTEND=noninteractive
# Never touch a cluster that the environment happens to point to.
unset KUBECONFIG KO_DOCKER_REPO

if ! command -v go >/dev/null && [[ -x /usr/local/go/bin/go ]]; then
  export PATH="/usr/local/go/bin:$PATH"
fi
if ! command -v go >/dev/null; then
  echo "ci: Go is not installed: install the version in go.mod from https://go.dev/dl" >&2
  exit 1
fi

# Jobs are subshells, so the state that they share with the script is in files.
state_dir=$(mktemp -d)
touch "$state_dir/summary"

# as_root COMMAND... runs a command as root. Root keeps its own Go caches, so that it leaves no file in
# those of the user.
as_root() {
  if (($(id -u) == 0)); then
    "$@"
  else
    sudo --preserve-env --set-home env "PATH=$PATH" "$@"
  fi
}

# install_packages PACKAGE... installs Debian packages.
install_packages() {
  echo "ci: installing $*"
  as_root apt-get update --quiet &&
    as_root apt-get install --quiet --yes --no-install-recommends "$@" ca-certificates
}

# install_tools COMMAND[:PACKAGE]... installs the commands that are missing. The package has the
# command's name by default.
install_tools() {
  local tool missing=()
  for tool in "$@"; do
    command -v "${tool%:*}" >/dev/null || missing+=("${tool#*:}")
  done
  ((${#missing[@]} == 0)) || install_packages "${missing[@]}"
}

# install_promtool unpacks only that program. Before Debian 13, it is part of the package prometheus,
# whose installation starts a server.
install_promtool() {
  command -v promtool >/dev/null && return
  as_root apt-get update --quiet &&
    (cd "$state_dir" && { apt-get download --quiet promtool 2>/dev/null || apt-get download --quiet prometheus; }) &&
    dpkg-deb --extract "$state_dir"/prom*.deb "$state_dir/prometheus" &&
    as_root install "$state_dir/prometheus/usr/bin/promtool" /usr/local/bin
}

# Debian has no micromamba. GitHub's runners have conda, which can install it.
export PATH="$PATH:$PWD/bin/micromamba/bin"
install_micromamba() {
  if command -v micromamba >/dev/null; then
    return
  fi
  if ! command -v conda >/dev/null; then
    echo 'ci: micromamba is not installed: see https://mamba.readthedocs.io' >&2
    return 1
  fi
  conda create --quiet --yes --prefix "$PWD/bin/micromamba" --override-channels --channel conda-forge micromamba
}

# step NAME COMMAND... runs a command, and records its outcome and its duration.
step() {
  local name=$1 start=$SECONDS outcome=passed
  shift
  echo "==> $name"
  "$@" || outcome=FAILED
  local seconds=$((SECONDS - start))
  printf '%-20s %s in %dm%02ds\n' "$name" "$outcome" $((seconds / 60)) $((seconds % 60)) |
    tee -a "$state_dir/summary"
  [[ $outcome == passed ]]
}

# start_job COMMAND... starts a command in a process group of its own, whose ID is then in $!.
start_job() {
  set -o monitor
  "$@" </dev/null &
  set +o monitor
}

# finish_job ID waits for a job, kills the processes that it left behind, and returns its status.
finish_job() {
  local status=0
  wait "$1" || status=$?
  kill -KILL -- "-$1" 2>/dev/null || true
  return "$status"
}

# run_step NAME COMMAND... runs a step as a job. Bash would delay a signal until a foreground
# command has ended.
run_step() {
  start_job step "$@"
  finish_job $!
}

# start_cluster TARGET starts the local cluster even where Docker runs, to test the pinned
# versions. TARGET is up, up-kserve or up-standard.
start_cluster() {
  install_micromamba || return
  touch "$state_dir/cluster"
  as_root make "$1"
}

# stop_cluster stops the cluster, if this script has started it.
stop_cluster() {
  if [[ -e $state_dir/cluster ]]; then
    as_root make down && rm "$state_dir/cluster"
  fi
}

clean_up() {
  local status=$? job
  for job in $(jobs -p); do
    kill -TERM -- "-$job" 2>/dev/null || true
    finish_job "$job" 2>/dev/null || true
  done
  stop_cluster || status=1

  printf '\n==> %s took %dm%02ds\n' "$0" $((SECONDS / 60)) $((SECONDS % 60))
  cat "$state_dir/summary"
  rm -r "$state_dir"
  exit "$status"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
