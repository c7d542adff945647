#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Runs one suite of benchmarks. Use an idle machine. Without a suite, it lists them.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
source hack/environment.sh

usage() {
  cat <<'END'
Usage: make bench SUITE=NAME [BASELINE=REF]

With BASELINE, the suites agent, pod, table and bucket also build that Git commit, and the two builds take turns.
agent and pod build it with the toolchain of its go.mod.

The sidecar:
  agent    Throughput, long connections, overload, CPU, latency and memory.
  pod      What is logged of a busy GPU pod's traffic, with CPU and memory, against a bare proxy and KServe's agent.
           Takes about 15 minutes. FLAGS=-help lists its options. To measure only the table server, in 3 minutes:
           FLAGS=-workloads=chats-table,chats-table-busy,coding-table,embeddings-table
           To measure how many small requests a core carries, in 1 minute: FLAGS=-workloads=full-16,full-256
  outage   Lost events and memory during a sink outage, against KServe's agent.
  delay    An event's delay, against an API call for each event and KServe's agent (KSERVE_AGENT=PATH).
  redact   The time to build the event of a request, with the default masking and with each kind of logger.redact.
  vllm     The latency added to 8 vLLM streams over ROUNDS (default 60). Needs make neighbours.

The inference table:
  table    The table server's disk, CPU, memory and queries, against ClickHouse and DuckDB, which it installs with pip.
           Needs 4 GB.
  bucket   A month and a year on MinIO at 30 ms a request, against Polars and ClickHouse, which it installs with pip.
           Needs what make stores needs, and 8 GB for each build. FLAGS=-help lists its options.
  erasure  The simulated time and the requests of an erasure on an Iceberg catalog with 20 busy teams.
  usage    The CPU time of a month's usage report, against DuckDB's, which it installs with pip.
  trino    A month's usage report on Trino, against the embedded engine. Needs what make trino needs, and 16 GB.
  phoenix  The time from a click to a readable conversation, here and in Phoenix. Needs make neighbours.
  drift    False alarms and found faults of the drift rule on two real data sets, and Evidently's alarms.
  gate     How often the canary gate and replay --baseline are wrong, in seeded simulations. Fails on a missed target.

The CLI:
  tail     The time from a response to its line in sidenote tail, through sidenote dev.
  check    sidenote check for 100 models, against five kubectl get calls, on the cluster of make e2e.
  list     sidenote list for 1,000 services, against kubectl get, on a bare API server.
END
}

if [[ -n ${BASELINE:-} && ! ${1:-} =~ ^(agent|pod|table|bucket)$ ]]; then
  echo "the suite ${1:-} compares no builds of Sidenote: omit BASELINE" >&2
  exit 2
fi

case ${1:-} in
agent | pod)
  flags=(-throughput -connections -overload -cost)
  if [[ $1 == pod ]]; then
    read -ra flags <<<"-pod ${FLAGS:-}"
  fi
  if [[ -n ${BASELINE:-} ]]; then
    tree=$(mktemp -d)
    trap 'rm -rf "$tree"' EXIT
    git archive "$BASELINE" | tar -x -C "$tree"
    toolchain=$(./hack/toolchain.sh "$BASELINE")
    GOTOOLCHAIN=$toolchain go -C "$tree" build -o agent ./cmd/agent
    flags+=(-baseline-agent="$tree/agent")
    if [[ $1 == pod ]]; then
      GOTOOLCHAIN=$toolchain go -C "$tree" build -o sidenote ./cmd/sidenote
      flags+=(-baseline-cli="$tree/sidenote")
    fi
  fi
  go run ./test/performance/compare "${flags[@]}"
  ;;
outage)
  go run ./test/performance/compare
  ;;
delay)
  [[ -n ${KUBEBUILDER_ASSETS:-} ]] || ./hack/cluster.sh build
  go -C test/performance/compare test -tags=e2e -count=1 -timeout=30m \
    -kserve-agent="${KSERVE_AGENT:+$(realpath "$KSERVE_AGENT")}"
  ;;
redact)
  go test -run='^$' -bench=Redact -cpu=1 ./pkg/agent/event
  ;;
vllm)
  go test -tags=neighbours -v -run='^$' -bench=VLLM -benchtime="${ROUNDS:-60}x" -timeout=0 \
    ./test/integration/neighbours -installed="$PWD/bin/neighbours"
  ;;
table)
  python3 -m venv bin/duckdb
  bin/duckdb/bin/pip install --quiet duckdb==2.0.1 chdb==4.5.1 chdb-core==26.11.1
  PATH="$PWD/bin/duckdb/bin:$PATH" go run ./test/performance/tablebench -baseline="${BASELINE:-}"
  go -C cmd/sidenote-table test -run='^$' -bench='Erase$' -benchtime=1x ./internal/cloudbucket
  go -C cmd/sidenote-table test -run='^$' -bench='Commit$' -benchtime=20x ./internal/icebergbucket
  ;;
bucket)
  python3 -m venv bin/duckdb
  bin/duckdb/bin/pip install --quiet polars==2.1.0 chdb==4.5.1 chdb-core==26.11.1
  read -ra flags <<<"${FLAGS:-}"
  PATH="$PWD/bin/duckdb/bin:$PATH" go run ./test/performance/tablebench bucket -baseline="${BASELINE:-}" "${flags[@]}"
  ;;
erasure)
  go -C cmd/sidenote-table test -v -run='^TestErasureOnBusyCatalog$' -timeout=1h ./internal/icebergbucket -busy-teams=20
  ;;
usage)
  python3 -m venv bin/duckdb
  bin/duckdb/bin/pip install --quiet duckdb==2.0.1
  PATH="$PWD/bin/duckdb/bin:$PATH" go run ./test/performance/tablebench -workloads usage -rounds 5 -reuse-tables
  ;;
trino)
  ./hack/install-trino.sh bin/trino
  go -C cmd/sidenote-table build -o "$PWD/bin/trino" .
  go -C cmd/sidenote-table/internal/trino test -tags=trino -v -run='^$' -bench=Month -benchtime=1x -timeout=1h . \
    -installed="$PWD/bin/trino"
  ;;
phoenix)
  CGO_ENABLED=1 go -C test/integration/table test -v -run='^$' -bench=OpenConversation -benchtime=5x -timeout=0 . \
    -installed="$PWD/bin/neighbours"
  ;;
drift)
  ./test/performance/driftrule/run.sh bin/driftrule
  ;;
gate)
  go test -run='^$' -bench=ErrorRates -benchtime=1x ./pkg/inferencetable/analysis/compare ./pkg/inferencetable/analysis/replay
  ;;
tail)
  go test -run='^$' -bench=TailLatency -benchtime=1000x ./pkg/cli
  ;;
check)
  ./hack/e2e.sh -v -run='^TestCheckSpeed$' -measure-check
  ;;
list)
  [[ -n ${KUBEBUILDER_ASSETS:-} ]] || ./hack/cluster.sh build
  go test -tags=e2e -count=1 -v -run='^TestListSpeed$' ./test/integration/controlplane -measure-list
  ;;
*)
  usage >&2
  exit 2
  ;;
esac
