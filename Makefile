# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Match ko's build flags, so that images and tests share one build cache. Only a debugger reads DWARF, and
# writing it takes a tenth of the compiler's time.
export GOFLAGS := -trimpath -buildvcs=false -gcflags=all=-dwarf=false -ldflags=-w
export CGO_ENABLED := 0
# Download the toolchain of go.mod if the local Go is older, even if its configuration says local. A newer Go stays.
export GOTOOLCHAIN := auto

# The Go modules whose binaries are released.
SHIPPED_MODULES := . cmd/sidenote-table

# The fault tests and the benchmarks need the machine to themselves.
.NOTPARALLEL:

.DEFAULT_GOAL := help

.PHONY: help
help:
	@awk -F ':.*## ' '/^##@ / {printf "\n%s\n", substr($$0, 5)} \
	  /^[a-z0-9-]+:.*## / {printf "  make %-20s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

##@ Getting started

# GOGC=400 shortens the compilation.
.PHONY: quickstart
quickstart: ## Send one prediction and print its events. Needs only Go.
	@echo 'Building the sidenote CLI. The first build takes a few minutes.'
	@GOGC=400 go build -o bin/sidenote \
	  -ldflags="-w -X github.com/sidenote-dev/sidenote/pkg/version.commit=$$(git rev-parse -q --verify HEAD 2>/dev/null)" ./cmd/sidenote
	@bin/sidenote dev -f samples/quickstart --once
	@echo
	@echo 'Next, log your own model server, or run the same example on Kubernetes with Knative:'
	@echo '  bin/sidenote dev --target http://localhost:11434 --metadata team=ai-platform'
	@echo '  make quickstart-cluster'
	@echo
	@echo 'Or explore the optional inference table, with a week of made-up traffic:'
	@echo '  bin/sidenote dev --demo'

.PHONY: quickstart-cluster
quickstart-cluster: ## Run the same example on a cluster, such as kind.
	@./hack/quickstart.sh

##@ Tests that need no cluster

# $(call go-test,DIRECTORY) runs go test there, and does not let a test go missing: see hack/stricttest.
# go vet would type-check every dependency again, and make lint runs it. With GOGC=400, the compiler needs less
# CPU time for the same output. -toolexec applies that setting only to the build.
compiler-gc := GOGC=400
go-test = go run ./hack/stricttest -C=$(1) -vet=off -toolexec='env $(compiler-gc)'

# $(call with-tests,DIRECTORY,PATTERNS) lists the packages that have tests. go test would compile the others too,
# which make lint does already.
with-tests = $$(go -C $(1) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' $(2))

# The short run also saves CPU time with fewer garbage collections. The full run collects as often as production does.
ifneq ($(FULL),1)
test: test-flags := -short
test: export GOGC := 400
endif

# Most packages of the main module compile within 1 GiB, and so need no garbage collection at all.
test: compiler-gc := GOGC=off GOMEMLIMIT=1GiB

# Go's test cache ignores the time zone, so a result from another zone would pass for this one.
ifdef TZ
test: test-flags += -count=1
endif

# Many tests wait on I/O, so four packages run at a time. go test starts them in the order of its arguments. The slow
# ones go first, so that none of them runs alone at the end.
.PHONY: test
test: slow-packages := ./pkg/agent ./pkg/inferencetable/storage/db ./pkg/inferencetable/cli/tablecmd ./pkg/cli/dev \
  ./pkg/reconciler ./test/...
test: ## Run the unit and conformance tests of the main module. Needs only Go. FULL=1 adds slow tests and seeds.
	$(call go-test,.) -p=4 $(test-flags) $(call with-tests,.,$(slow-packages) ./...)

# Only this module needs Google's and Azure's SDKs, which take minutes to compile, so make test leaves it out.
.PHONY: test-cloud
test-cloud: ## Test the module cmd/sidenote-table, which has the cloud buckets, Iceberg and Trino.
	$(call go-test,cmd/sidenote-table) -p=4 $(call with-tests,cmd/sidenote-table,./...)

race race-cloud: export CGO_ENABLED := 1
race race-cloud: export GORACE := atexit_sleep_ms=0

.PHONY: race
race: PACKAGES := ./cmd/... ./pkg/...
race: ## Run the unit tests of the main module, or of PACKAGES, under the race detector. Needs a C compiler.
	$(call go-test,.) -p=4 -race -short -timeout=20m $(call with-tests,.,$(PACKAGES))

.PHONY: race-cloud
race-cloud: ## Do the same for the module cmd/sidenote-table.
	$(call go-test,cmd/sidenote-table) -p=4 -race -short $(call with-tests,cmd/sidenote-table,./...)

.PHONY: faults
faults: ## Inject faults into the sidecar's clients, model, sink and disk, and into the table server.
	@# The scenarios mostly wait, so six run at a time.
	$(call go-test,test/faults) -tags=faults -count=1 -parallel=6 -timeout=20m

# The tests compile the earlier commits with the flags above, so their dependencies come from the build cache.
# Only a test that fails shows its output, so the loop names each commit's toolchain, and warns of a missing one.
.PHONY: upgrade
upgrade: export GOGC := 400
upgrade: upgrade-flags := -tags=upgrade -count=1 -timeout=1h -run='^TestUpgrade' $(if $(filter 1,$(FULL)),,-short)
upgrade: ## Open what the newest commit of test/upgrade/commits.txt stores, and the fixtures. FULL=1 builds all. Needs Git.
	@for commit in $$(grep -o '^[0-9a-f]\{40\}' test/upgrade/commits.txt $(if $(filter 1,$(FULL)),,| tail -n 1)); do \
	  echo "$$commit: GOTOOLCHAIN=$$(./hack/toolchain.sh $$commit)"; \
	done
	$(call go-test,.) $(upgrade-flags) ./test/upgrade ./pkg/reconciler
	$(call go-test,cmd/sidenote-table) $(upgrade-flags) ./internal/icebergbucket

.PHONY: chart
chart: ## Check that the Helm charts render the objects of config.
	$(call go-test,test/integration/chart) -count=1

.PHONY: alerts
alerts: ## Test the alerts of config/monitoring. Needs promtool.
	./test/integration/alerts/run.sh

.PHONY: client
client: ## Use the API types and the clientset from another Go module.
	$(call go-test,test/integration/client) -count=1

.PHONY: table
table: ## Query the inference table with DuckDB, and test its web UI. Needs a C++ compiler, Chromium, npm and micromamba.
	CGO_ENABLED=1 $(call go-test,test/integration/table) -count=1 -timeout=20m -skip='^TestScreenshots$$'

.PHONY: screenshots
screenshots: ## Regenerate the screenshots in docs/table/images. Needs the tools of make table, and the font Inter.
	CGO_ENABLED=1 go -C test/integration/table test -count=1 -run TestScreenshots . -screenshots=$(CURDIR)/docs/table/images

.PHONY: control-plane
control-plane: ## Test the webhook and controller on a real API server without nodes.
	@[ -n "$(KUBEBUILDER_ASSETS)" ] || ./hack/cluster.sh build
	$(call go-test,test/integration/controlplane) -tags=e2e -count=1 -skip='^TestListSpeed$$'

.PHONY: kafka
kafka: ## Test the event contract through Kafka and the CloudEvents Java SDK. Needs a JDK and Maven.
	$(call go-test,test/integration/kafka) -tags=kafka -count=1 -timeout=30m

.PHONY: neighbours
neighbours: ## Test with real model servers, query engines and trace backends. Installs 15 GB.
	@./test/integration/neighbours/install.sh bin/neighbours
	$(call go-test,test/integration/neighbours) -tags=neighbours -count=1 -timeout=1h . -installed=$(CURDIR)/bin/neighbours

.PHONY: trino
trino: ## Test with Trino, two workers, a catalog and two table servers. Needs Linux, Maven and micromamba.
	./hack/install-trino.sh bin/trino
	go -C cmd/sidenote-table build -o $(CURDIR)/bin/trino .
	$(call go-test,cmd/sidenote-table/internal/trino) -tags=trino -v -count=1 -timeout=1h . -installed=$(CURDIR)/bin/trino

.PHONY: stores
stores: ## Test with MinIO, Garage, the emulators of Google and Azure, and Iceberg's REST fixture. See test/README.md.
	go -C cmd/sidenote-table build -o $(CURDIR)/bin/stores/ .
	$(call go-test,cmd/sidenote-table/internal/stores) -tags=stores -v -count=1 -timeout=30m \
		-exec='./run.sh $(CURDIR)/bin/stores' . -installed=$(CURDIR)/bin/stores

.PHONY: llminferenceservice
llminferenceservice: ## Test the sidecar in pods that KServe's LLMInferenceService controller renders.
	$(call go-test,test/integration/llminferenceservice) -count=1 -timeout=1h . -installed=$(CURDIR)/bin/neighbours

.PHONY: portability
portability: ## Run quickstart and test from an archive of HEAD, without root. Vet for macOS.
	@./hack/portability.sh

.PHONY: fuzz
fuzz: FUZZ_TIME ?= 20s
fuzz: ## Run each fuzz target for FUZZ_TIME (default 20s).
	@./hack/fuzz.sh $(FUZZ_TIME)

.PHONY: stress
stress: ROUNDS := 5
stress: PACKAGES := ./...
stress: export GOGC := 400
stress: ## Look for flaky tests: repeat the short tests, or those of PACKAGES, in ROUNDS (default 5) random orders.
	@packages=$(call with-tests,.,$(PACKAGES)) && ./hack/stress.sh $(ROUNDS) $$packages

.PHONY: simulation
simulation: FIRST := 1
simulation: SEEDS := 30000
simulation: ## Check the promises of delivery in SEEDS (default 30000) random scenarios, from the seed FIRST.
	go test -v -count=1 -timeout=2h -run='^TestRandomScenarios$$' ./pkg/agent/internal/delivery \
		-scenarios.first=$(FIRST) -scenarios.count=$(SEEDS) -scenarios.shrink -scenarios.tolerance=1

.PHONY: wire
wire: EXCHANGES := 20000
wire: SEED := 1
wire: ## Compare what clients, models and sinks see of this sidecar and of the program EARLIER, in random EXCHANGES.
	$(if $(EARLIER),,$(error set EARLIER to the path of an earlier build of cmd/agent))
	go build -o bin/agent ./cmd/agent
	go test -tags=wire -v -count=1 -timeout=1h -run='^TestWireAgainstEarlierBuild$$' ./pkg/agent \
		-wire.earlier=$(abspath $(EARLIER)) -wire.current=$(CURDIR)/bin/agent -wire.exchanges=$(EXCHANGES) -wire.seed=$(SEED)

.PHONY: soak
soak: SOAK_TIME ?= 1h
soak: ## Repeat the fuzz and fault tests for SOAK_TIME (default 1h).
	@./hack/soak.sh $(SOAK_TIME)

##@ Static checks

.PHONY: verify
verify: lint ## Run the linters, and check formatting and generated files.
	@./hack/verify-format.sh
	@./hack/verify-codegen.sh

# golangci-lint has 200 dependencies, so it is pinned in its own module, hack/tools.
# actionlint cannot join it: the two need different versions of one YAML library.
# The fault tests and hack/cluster compile only for Linux, so a Mac lints for Linux too.
.PHONY: lint
lint: MODULES := $(SHIPPED_MODULES) hack/cluster
lint: ## Run golangci-lint in the Go modules, or only in MODULES, and actionlint.
	@./hack/verify-precedence.sh
	@golangci=$$(go -C hack/tools tool -n golangci-lint) || exit; \
	for module in $(MODULES); do \
	  echo "golangci-lint in $$module" && (cd $$module && GOOS=linux $$golangci run ./...) || exit; \
	done
	go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

# The database is pinned, so that a run can be repeated. The nightly workflow uses the newest.
.PHONY: vulncheck
vulncheck: VULNDB ?= v0.0.0-20261105234957-e22db6528018
vulncheck: ## Run govulncheck on the shipped modules. VULNDB=latest uses the newest database.
	@vulndb=golang.org/x/vulndb@$(VULNDB) && go mod download $$vulndb && \
	directory=$$(go list -m -f '{{.Dir}}' $$vulndb) && govulncheck=$$(go -C hack/tools tool -n govulncheck) || exit; \
	for module in $(SHIPPED_MODULES); do \
	  echo "govulncheck in $$module" && $$govulncheck -C $$module -db=file://$$directory/data/osv ./... || exit; \
	done

##@ Tests on a cluster

e2e-suites := $(patsubst hack/e2e-%.sh,%,$(wildcard hack/e2e-*.sh))
e2e-flags = -skip='^TestCheckSpeed$$' -run='$(subst $$ ^,$$|^,$(TESTS:%=^%$$))'

.PHONY: e2e
e2e: ## Run the end-to-end tests, or only TESTS='TestGRPC TestCanary', or another SUITE of test/README.md.
	$(if $(filter-out $(e2e-suites),$(SUITE)),$(error unknown SUITE "$(SUITE)": choose from $(e2e-suites)))
	@$(if $(SUITE),./hack/e2e-$(SUITE).sh,./hack/e2e.sh $(e2e-flags))

.PHONY: conformance
conformance: ## Test the event contract on your cluster, with the Sidenote that is installed there.
	@./hack/conformance.sh $(if $(BROKER),-broker=$(abspath $(BROKER)))

.PHONY: up
up: ## Start Kubernetes and Knative without Docker. Needs Linux on amd64, micromamba and root.
	@./hack/cluster.sh up

.PHONY: up-kserve
up-kserve: ## Start the same cluster with KServe.
	@./hack/cluster.sh up --kserve

.PHONY: up-standard
up-standard: ## Start the same cluster with KServe in Standard mode, and without Knative.
	@./hack/cluster.sh up --standard

.PHONY: down
down: ## Stop that cluster. Its binaries are kept.
	@./hack/cluster.sh down

##@ Benchmarks (run them on an idle machine)

.PHONY: bench
bench: ## Run the benchmarks of one SUITE, such as agent or table. Without SUITE, list them.
	@./hack/bench.sh $(SUITE)

.PHONY: scale
scale: ## Measure the controller with 10,000 Knative Services on a real API server, and the table's commands on 100,000 rows.
	@[ -n "$(KUBEBUILDER_ASSETS)" ] || ./hack/cluster.sh build
	$(call go-test,test/performance/scale) -tags=scale -v -count=1 -timeout=20m
	$(call go-test,.) -v -count=1 -timeout=30m -run='^TestCommandsAtScale$$' ./pkg/inferencetable/cli/tablecmd \
	  -scale-rows=100000

##@ Code generation and releases

.PHONY: codegen
codegen: ## Regenerate clients, CRDs, reference pages and third-party licenses.
	@./hack/update-codegen.sh

.PHONY: manifests
manifests: ## Push the images of VERSION to KO_DOCKER_REPO, and write manifests and Helm charts to dist.
	@./hack/release/release.sh manifests

.PHONY: release
release: ## Build the signed release VERSION: images, manifests, charts and the CLI.
	@./hack/release/release.sh
