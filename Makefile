# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# One set of flags for every build, or the build cache is filled twice: ko
# builds the images with -trimpath and without cgo, too.
export GOFLAGS := -trimpath -buildvcs=false
export CGO_ENABLED := 0
# The toolchain of go.mod, also where the settings of Go keep to the installed one.
export GOTOOLCHAIN := auto

.DEFAULT_GOAL := help

.PHONY: help
help: ## Say what can be made.
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / {printf "  make %-18s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

.PHONY: quickstart
quickstart: ## From a clone to the enriched event on the screen. Needs Go and nothing else.
	@echo 'Building the command sidenote. The first time takes two or three minutes.'
	@go build -o bin/sidenote ./cmd/sidenote
	@bin/sidenote dev -f samples/quickstart --once
	@echo
	@echo 'Next, stand in front of your own model server, or do the same on a real Kubernetes with Knative:'
	@echo '  bin/sidenote dev --target http://localhost:11434 --metadata team=ai-platform'
	@echo '  make quickstart-cluster'

.PHONY: quickstart-cluster
quickstart-cluster: ## The same on a cluster, such as kind.
	@./hack/quickstart.sh

# One thing after the other, whatever -j says: the tests of faults need the
# machine for themselves.
.NOTPARALLEL:

.PHONY: test
test: quickstart verify unit cross faults ## Everything that needs no cluster.

.PHONY: chart
chart: ## The Helm chart: it installs what config has.
	go -C test/chart test -count=1 .

.PHONY: cross
cross: ## Build the command sidenote for the systems of its users.
	GOOS=darwin GOARCH=arm64 go build -o /dev/null ./cmd/sidenote
	GOOS=windows GOARCH=amd64 go build -o /dev/null ./cmd/sidenote

# golangci-lint is pinned in hack/tools, a module of its own: it has 200 dependencies.
# It finds .golangci.yml from each of the modules below.
.PHONY: lint
lint: ## The linters of .golangci.yml; the first run builds them in a minute or two.
	@golangci=$$(go -C hack/tools tool -n golangci-lint) || exit; \
	for module in . hack/cluster; do \
	  echo "golangci-lint in $$module" && (cd $$module && $$golangci run ./...) || exit; \
	done
	@# Not in hack/tools: golangci-lint needs a later version of the same YAML library.
	go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

# The database is a Go module, and pinned: otherwise CI could fail without a change
# here. VULNDB=latest says what has become known since.
.PHONY: vulncheck
vulncheck: VULNDB ?= v0.0.0-20261105234957-e22db6528018
vulncheck: ## Known vulnerabilities that the code reaches, in both modules that ship.
	@vulndb=golang.org/x/vulndb@$(VULNDB) && go mod download $$vulndb && \
	folder=$$(go list -m -f '{{.Dir}}' $$vulndb) && govulncheck=$$(go -C hack/tools tool -n govulncheck) || exit; \
	for module in . cmd/sidenote-table; do \
	  echo "govulncheck in $$module" && $$govulncheck -C $$module -db=file://$$folder/data/osv ./... || exit; \
	done

.PHONY: verify
verify: lint ## Formatting, linters, generated code.
	@./hack/verify-format.sh
	@./hack/verify-codegen.sh

# The race detector makes tests four times as slow. It needs cgo, and sees nothing where
# nothing runs at the same time.
concurrent := /(cmd|pkg/(agent|dev|queueproxy|table|webhook|reconciler))(/|$$)
# These tests move megabytes, start processes or wait. The race detector makes some twenty times as slow, so it skips them.
bulky := Kill|Killed|EveryNumberIsCounted|Erase|Mask|FiguresAre.*|FindGives.*|WhatAPersonReads.*|AClockThat.*|ALongReplay.*
bulky := $(bulky)|SpansComeAgainLater|ABackendThatHangs.*|ATeamSeesItsOwn|OnlyTheBeginning.*|APageIsAsLarge.*|TheOldestMakeRoom
bulky-packages := ./pkg/table ./pkg/table/page ./pkg/agent/spool

# Many tests wait, so four packages run at a time, and the slowest starts first. make lint runs go vet.
go-test := go test -p=4 -vet=off

.PHONY: unit
unit: ## Unit tests, with the race detector where it can see something. Needs no root and no cluster.
	@if grep -sE '^func Test($(bulky))\(' $$(go list ./... | grep -E '$(concurrent)' | grep -vxF "$$(go list $(bulky-packages))" | sed "s|^$$(go list -m)/\(.*\)|\1/*_test.go|") | grep .; then \
	  echo 'These tests would never run, because bulky matches their names: rename them, or add their package to bulky-packages.'; exit 1; \
	fi
	$(go-test) $(bulky-packages) $$(go list ./... | grep -vE '$(concurrent)|/test/faults')
	GORACE=atexit_sleep_ms=0 CGO_ENABLED=1 $(go-test) -race -skip='^Test($(bulky))$$' ./pkg/table $$(go list ./... | grep -E '$(concurrent)')

# Not a part of make unit, as the chart: their libraries take minutes to build.
.PHONY: bucket
bucket: ## The inference table with a bucket: a server of S3 in the test.
	go -C cmd/sidenote-table test ./...

# Not a part of make test: it installs 10 GB from PyPI, npm, conda-forge and Hugging Face.
.PHONY: neighbours
neighbours: ## Real model servers, readers of the table and backends for spans. Needs Python, Node.js, Java and micromamba.
	@./test/neighbours/install.sh bin/neighbours
	go test -count=1 -timeout=1h ./test/neighbours -installed=$(CURDIR)/bin/neighbours

.PHONY: bench-vllm
bench-vllm: ROUNDS ?= 60
bench-vllm: ## What the agent adds to vLLM's times at 8 streams, in ROUNDS=60. Needs make neighbours and a quiet machine.
	go test -v -run='^$$' -bench=VLLM -benchtime=$(ROUNDS)x -timeout=0 ./test/neighbours -installed=$(CURDIR)/bin/neighbours

# Not a part of make test: KServe's controller takes minutes to build.
.PHONY: llminferenceservice
llminferenceservice: ## The agent in front of KServe's language models: its own controller makes the pods.
	go -C test/llminferenceservice test -vet=off -count=1 -timeout=1h . -installed=$(CURDIR)/bin/neighbours

# Alone: it fills the machine by itself. It knows no time limits but those of a
# test that hangs.
.PHONY: faults
faults: ## The agent between clients, a model, a sink and a disk that fail, and a table with hostile events: two or three minutes.
	@# In its folder, so that its output shows: it prints its seed.
	@# More at once than there are processors: scenarios mostly wait.
	cd test/faults && go test -count=1 -parallel=6 -timeout=20m

.PHONY: fuzz
fuzz: FUZZ_TIME ?= 20s
fuzz: ## Every fuzz target for a moment, FUZZ_TIME=20s each.
	@./hack/fuzz.sh $(FUZZ_TIME)

.PHONY: bench
bench: ## What the agent costs beside a bare proxy and KServe's agent. Needs a quiet machine.
	@go run ./test/compare -cost

.PHONY: compare-kserve
compare-kserve: ## KServe's agent and ours with a sink that is away for a while, two minutes. No cluster.
	@go run ./test/compare

.PHONY: scale
scale: ## The controller with thousands of models, on a real API server. Five minutes, no cluster.
	go -C hack/cluster run . build
	go test -v -count=1 -timeout=20m ./test/scale -measure

.PHONY: control-plane
control-plane: ## Sidenote as a guest, on a real API server without a node. Seconds, once that and Knative are built.
	@[ -n "$(KUBEBUILDER_ASSETS)" ] || go -C hack/cluster run . build
	go test -tags=e2e -count=1 ./test/controlplane

.PHONY: soak
soak: SOAK_TIME ?= 1h
soak: ## Fuzzing, kills of the spool, an outage and faults in rounds, for SOAK_TIME=1h.
	@./hack/soak.sh $(SOAK_TIME)

.PHONY: e2e
e2e: ## The end-to-end suite, on a cluster such as kind.
	@./hack/e2e.sh

# Not a part of make test: KServe takes minutes to build and a third of the
# cluster's memory. The rest of the suite doesn't need it.
.PHONY: e2e-kserve
e2e-kserve: ## The end-to-end suite of KServe with a LoggerBinding.
	@./hack/e2e-kserve.sh

# Not a part of make test: it restarts Eventing with other settings, and back.
.PHONY: e2e-tls
e2e-tls: ## The end-to-end suite of strict TLS and OIDC in Eventing.
	@./hack/e2e-tls.sh

# Not a part of make test: it starts the pods of all models anew.
.PHONY: e2e-conformance
e2e-conformance: ## Knative's own conformance tests, with its queue-proxy and with ours.
	@./hack/e2e-conformance.sh

.PHONY: manifests
manifests release: export VERSION ?= v0.0.0
manifests: ## Write the YAML files and the Helm chart into dist, with images in KO_DOCKER_REPO.
	@./hack/release/manifests.sh

.PHONY: release
release: ## The same for VERSION=v0.1.0, signed, and the command sidenote for all systems.
	@./hack/release/release.sh

.PHONY: codegen
codegen: ## Write everything that is generated.
	@./hack/update-codegen.sh

.PHONY: up
up: ## Where no Docker runs: build Kubernetes with Knative, and start it.
	@go -C hack/cluster run . up

.PHONY: up-kserve
up-kserve: ## The same, with KServe on top of Knative.
	@go -C hack/cluster run . up --kserve

.PHONY: down
down: ## Stop it. What it built stays.
	@go -C hack/cluster run . down
