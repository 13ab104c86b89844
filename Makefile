# Flotilla. `make help` lists the targets; `make check` is what a change must pass.
SHELL       := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

GO          ?= go
# Builds and tests use the flags of a release, so they share one build cache and test what is shipped.
export CGO_ENABLED := 0
export GOFLAGS := $(filter-out -trimpath,$(shell $(GO) env GOFLAGS)) -trimpath
# go test runs vet again unless told not to; `make lint` has run it.
GOTEST      ?= $(GO) test
TESTFLAGS    = -vet=off -timeout $(TEST_TIMEOUT)
RELEASE     := $(shell sed -n 's/^const Version = "\(.*\)".*/\1/p' internal/lib/release/release.go)
VERSION     ?= $(RELEASE)
# Packages ignore a VERSION that is no version number, because a name or a hash would sort anywhere.
PACKAGE_VERSION ?= $(or $(shell echo '$(VERSION)' | sed -nE 's/^v?([0-9]+\.[0-9]+\.[0-9]+)/\1/p'),$(RELEASE))
REVISION    := $(shell test -e .git && git describe --always --dirty --abbrev=12 --exclude '*' 2>/dev/null)
NFPM        ?= $(shell command -v nfpm 2>/dev/null || echo env GOFLAGS=-mod=mod $(GO) run github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.43.0)
LDFLAGS     := -X main.version=$(VERSION) -X main.revision=$(REVISION)
PKGS        ?= ./...
# The folders of integration that start real processes are the suites. All other packages test themselves.
IN_PROCESS  := checker|conformance|device|harness|house|sim|tap|traffic
PACKAGES     = $$($(GO) list ./... | grep -v /integration/; $(GO) list ./integration/... | grep -E '/integration/($(IN_PROCESS))$$')
TEST_TIMEOUT ?= 20m
FUZZTIME    ?= 20s
BENCHTIME   ?= 1x
# A long test checks behavior. The benchmarks that follow this variable then measure its speed.
MEASURE      = -benchtime $(BENCHTIME) -bench
DIST_TARGETS ?= linux/amd64 linux/arm64 linux/arm linux/riscv64 darwin/amd64 darwin/arm64 windows/amd64
CROSS_TARGETS ?= windows/amd64 linux/arm

.PHONY: help
help:
	@awk -F ':.*## ' '/^##@ /{group++; printf "%s%s", (group > 2 ? "\n\n" : group > 1 ? "\n" : ""), substr($$0, 5); \
		printf (group > 1 ? "\n " : "\n"); width = 0} \
		/^[a-z][a-z-]*:.*## /{if (group == 1) printf "  %-8s %s\n", $$1, $$2; \
		else {if ((width += length($$1) + 1) > 90) {printf "\n "; width = length($$1)}; printf " %s", $$1}} \
		END {print "\n\nmake help-all describes every target."}' $(MAKEFILE_LIST)

.PHONY: help-all
help-all:
	@awk -F ':.*## ' '/^##@ /{printf "\n%s\n", substr($$0, 5)} /^[a-z][a-z-]*:.*## /{printf "  %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

##@ Everyday

.PHONY: build
build: ## build the static binary bin/flotilla
	$(GO) build -ldflags "$(LDFLAGS)" -o bin/flotilla ./cmd/flotilla

.PHONY: run
run: build ## start a one-node cluster on loopback (data in ./flotilla-data)
	./bin/flotilla start

.PHONY: dev
dev: build ## start a local cluster of three processes (data in ./flotilla-dev)
	./bin/flotilla dev --nodes 3

.PHONY: test
test: build ## the tests outside cluster and the connectors, and three real nodes under kill -9; needs only Go
	.ci/tests test basic
	.ci/tests test kill

.PHONY: check
check: ## exactly what CI runs: installs its tools, builds, lints and tests; the slowest parts rotate
	./.ci/run

.PHONY: lint
lint: ## gofmt, go vet and staticcheck; golangci-lint, ESLint and tsc on new lines; ruff and mypy (installs them in bin/tools)
	@.ci/lint $(PKGS)

.PHONY: clean
clean: ## delete what builds and test runs left behind
	rm -rf bin dist cover.out cover.html faults-out bench-out

##@ Parts of the tests

.PHONY: quick
quick: ## the short tests of the packages that differ from main, or of PKG=session, and the layering rules
	@.ci/quick $(or $(PKG),$(ROOM))

.PHONY: test-packages
test-packages: ## all package tests: in-process clusters, conformance, simulation and planted bugs; ONLY=REGEXP selects packages
	.ci/tests test basic packages raced sim

.PHONY: test-suites
test-suites: ## the suites with real processes, clients, databases and a browser; ONLY=REGEXP selects suites, JOBS=N run at a time
	.ci/tests test kill fleet suites outside

.PHONY: race
race: ## the most concurrent packages and a tenth of the others under the race detector; RACE_TURN=all for all (needs a C compiler)
	.ci/tests test race

.PHONY: cover
cover: ## coverage of all packages in cover.html
	$(GO) test -timeout $(TEST_TIMEOUT) -coverprofile=cover.out -coverpkg=./... $(PACKAGES)
	$(GO) tool cover -func=cover.out | tail -n 1
	$(GO) tool cover -html=cover.out -o cover.html

.PHONY: fuzz
fuzz: ## each fuzz target for FUZZTIME (default 20s)
	@for pkg in $$($(GO) list ./...); do \
		for f in $$($(GO) test -list '^Fuzz' $$pkg | grep '^Fuzz' || true); do \
			echo "== $$pkg $$f"; $(GO) test -run '^$$' -fuzz "^$$f$$" -fuzztime $(FUZZTIME) $$pkg; \
		done; \
	done

.PHONY: reference
reference: ## regenerate docs/reference from the code
	FLOTILLA_REFERENCE=write $(GOTEST) $(TESTFLAGS) -count=1 -run '^TestReferenceIsCurrent$$' \
		$$(grep -rl --include='*_test.go' '^func TestReferenceIsCurrent' . | xargs -n1 dirname | sort -u)

.PHONY: trace
trace: ## write TRACEABILITY.md again from the statements and the names of the tests
	FLOTILLA_TRACE=write $(GO) test -count=1 -run '^TestTraceabilityTableIsCurrent$$' ./integration/conformance

##@ Long tests

.PHONY: check-all
check-all: ## like check, with everything that rotates: cross builds, the suites of other programs, fault classes and planted bugs
	./.ci/run all

.PHONY: faults
faults: ## every fault class, then the long fault runs; the report is left in faults-out/ (an hour or more)
	FLOTILLA_FAULTS=1 $(GO) test -v -count=1 -timeout 180m -run '^Test(FaultClasses|Failover|Partition|FiveNodes|SharesUnderKills|FleetUnderFaults)$$' ./integration/failover

.PHONY: soak
soak: ## a mixed workload under faults for MINUTES (default 90): nothing is lost and nothing grows (bench-out/soak)
	FLOTILLA_SOAK_MINUTES=$(or $(MINUTES),90) FLOTILLA_SOAK_OUT=$(CURDIR)/bench-out/soak \
		$(GO) test -vet=off -v -timeout 0 -run '^$$' -benchtime 1x -bench Soak ./integration/soak

.PHONY: partial-failures
partial-failures: ## the matrix of failing links, disks and CPUs; CELLS=REGEXP selects cells, JOBS=N run at a time (an hour; needs root)
	FLOTILLA_SCENARIOS=1 FLOTILLA_TAGS=planted $(GO) test -vet=off -v -count=1 -parallel $(or $(JOBS),1) -timeout 0 \
		-run '^TestPartialFailures$$/($(CELLS))' ./integration/failover

.PHONY: site-loss
site-loss: $(if $(FLOTILLA_BIN),,build) ## 6,000 devices with TLS lose each of two sites in turn; VARIANT=command or witness selects one (needs root)
	PATH="$$PATH:/usr/sbin" FLOTILLA_SITE_LOSS=1 FLOTILLA_BIN=$(abspath $(or $(FLOTILLA_BIN),bin/flotilla)) \
		$(GO) test -exec 'unshare --net --pid --mount-proc --kill-child' \
		-vet=off -v -count=1 -timeout 120m -run '^TestSiteLoss$$/$(VARIANT)' ./integration/failover

.PHONY: faults-connect
faults-connect: ## all targets of connectors at once: 1,000 messages a second and some 80 faults each (eleven minutes)
	FLOTILLA_CONNECT_SECONDS=$${FLOTILLA_CONNECT_SECONDS:-600} FLOTILLA_CONNECT_RATE=$${FLOTILLA_CONNECT_RATE:-1000} \
		$(GO) test -vet=off -v -count=1 -timeout 120m -run '^TestFaults$$' ./integration/connect

.PHONY: sim
sim: ## 10,000 seeds of simulated clusters and then sim-sites, as many at a time as there are CPUs (hours)
	$(GO) test -c -o bin/sim.test ./integration/sim
	cd integration/sim && FLOTILLA_SIM_SEEDS=$${FLOTILLA_SIM_SEEDS:-10000} ../../bin/sim.test -test.timeout 0 -test.run '^TestSeeds$$'
	$(MAKE) sim-sites

.PHONY: sim-sites
sim-sites: ## 1,000 seeds that lose one of two sites; prints how often each phase was hit
	cd integration/sim && FLOTILLA_SIM_SEEDS=$${FLOTILLA_SIM_SEEDS:-1000} $(GO) test -vet=off -timeout 0 -run '^TestSiteSeeds$$'

.PHONY: sim-history
sim-history: ## 200 seeds that compare the message history's verdicts with what the clients saw; prints the totals
	cd integration/sim && FLOTILLA_SIM_SEEDS=$${FLOTILLA_SIM_SEEDS:-200} $(GO) test -vet=off -timeout 2h -run '^TestHistoryVerdicts$$'

.PHONY: planted
planted: ## each planted bug must be caught by the suites
	FLOTILLA_PLANTED_ALL=1 $(GO) test -vet=off -v -count=1 -parallel $(or $(JOBS),4) -timeout 120m -run '^TestPlanted' ./integration/planted
	FLOTILLA_PLANTED_ALL=1 $(GO) test -vet=off -count=1 -run '^TestModelNeedsEveryRule$$' ./internal/lib/quorum

.PHONY: scenarios
scenarios: ## the full scenarios: 1,000 wills, 1,000,000 retained, abuse, overflow, shares under kills, membership
	FLOTILLA_SCENARIOS=1 $(GO) test -v -count=1 -p 1 -timeout 120m -run '^Test(Wills|Retained|Abuse|Overflow|SlowConsumer|Shares|Membership|Logins)' $(MEASURE) 'RetainedMillion|Abuse|Membership' \
		./integration/delivery ./integration/failover ./integration/limits ./integration/security

.PHONY: membership
membership: ## from one node to five and back under traffic
	FLOTILLA_SCENARIOS=1 $(GO) test -v -count=1 -timeout 60m -run '^TestMembership' $(MEASURE) Membership ./integration/failover

.PHONY: growth
growth: ## from one shard on three nodes to eight shards on seven under traffic; 200 ephemeral gateways come and go
	FLOTILLA_SCENARIOS=1 $(GO) test -v -count=1 -timeout 30m -run '^TestGrowth' ./integration/failover
	FLOTILLA_SCENARIOS=1 $(GO) test -v -count=1 -timeout 30m -run '^TestEphemeralGatewaysLeaveNoState' ./integration/sim

.PHONY: split-pause
split-pause: ## the longest gap between acknowledgements while 100,000 sessions with 1 GB of queues are split
	FLOTILLA_SPLIT_SESSIONS=$${FLOTILLA_SPLIT_SESSIONS:-100000} $(GO) test -v -count=1 -timeout 90m -run '^TestSplitPause$$' ./integration/failover

.PHONY: conformance-quic
conformance-quic: ## the MQTT conformance suite over QUIC
	FLOTILLA_TRANSPORT=quic $(GOTEST) $(TESTFLAGS) ./integration/conformance

.PHONY: sleepers
sleepers: ## 10,000 sleeping MQTT-SN devices, 10 % datagram loss and a crashed node, in simulated time
	FLOTILLA_SCENARIOS=1 $(GO) test -v -count=1 -timeout 20m -run '^TestSleepingDevices$$' ./integration/sim

.PHONY: wakes
wakes: ## empty MQTT-SN wakes per second on three nodes
	FLOTILLA_SCENARIOS=1 FLOTILLA_WAKE_SECONDS=20 $(GO) test -v -count=1 -run '^$$' $(MEASURE) EmptyWakeRate ./integration/limits

.PHONY: migrate
migrate: ## migrations from a real Mosquitto at full size, and 200 rounds of random traffic against both brokers
	FLOTILLA_SCENARIOS=1 $(GO) test -v -count=1 -timeout 60m -skip '^TestNoWorseThanRelease$$' ./integration/migrate

.PHONY: compare
compare: ## random scenarios must go no worse than with Mosquitto and the latest release, or FLOTILLA_COMPARE_RELEASE=COMMIT (about six minutes)
	FLOTILLA_COMPARE_SEEDS=$${FLOTILLA_COMPARE_SEEDS:-18} $(GO) test -vet=off -v -count=1 -timeout 60m -run '^TestNoWorseThanRelease$$' ./integration/migrate

.PHONY: steady
steady: build ## CPU saturation and slow disks disconnect nobody and make no node unready, also with mixed versions (ten minutes)
	FLOTILLA_SCENARIOS=1 FLOTILLA_BIN=$${FLOTILLA_BIN:-$(CURDIR)/bin/flotilla} \
		$(GOTEST) -vet=off -v -count=1 -parallel 3 -timeout 0 -run '^TestSteady$$/$(STEADY)' ./integration/failover

.PHONY: probe
probe: ## 10,000 times: is a SUBACK effective everywhere, idle and under faults
	FLOTILLA_SCENARIOS=1 $(GO) test -v -count=1 -timeout 60m -run '^TestProbe' $(MEASURE) Suback ./integration/delivery

.PHONY: lists
lists: ## the lists of the API with 100,000 sessions
	FLOTILLA_SCENARIOS=1 $(GO) test -v -count=1 -timeout 60m -run '^TestLists' $(MEASURE) Lists ./integration/admin

.PHONY: backlog
backlog: ## 1,000,000 queued messages, all nodes restarted, all messages arrive
	FLOTILLA_SCENARIOS=1 FLOTILLA_BACKLOG_MESSAGES=1000000 $(GO) test -v -count=1 -timeout 60m -run '^TestBacklog' $(MEASURE) BacklogRestart ./integration/recovery

.PHONY: catchup
catchup: ## a stopped node misses 200,000 messages and catches up by log and by snapshot
	FLOTILLA_CATCHUP_MESSAGES=200000 $(GO) test -v -count=1 -timeout 60m -run '^TestCatchup' ./integration/recovery

.PHONY: security
security: ## the attacks on the cluster port, long form
	FLOTILLA_SECURITY=1 $(GO) test -v -count=1 -timeout 30m -run '^TestSecurity' ./integration/security

.PHONY: revocation
revocation: ## permissions are revoked under load: 200 times, and 50 times with a node killed or paused (ten minutes)
	FLOTILLA_SCENARIOS=1 $(GO) test -v -count=1 -timeout 60m -run '^$$' $(MEASURE) Revocation ./integration/security

.PHONY: logins
logins: ## 10,000 clients of a killed node log in again with passwords, beside connected ones (three minutes)
	FLOTILLA_SCENARIOS=1 $(GO) test -v -count=1 -timeout 20m -run '^$$' $(MEASURE) LoginsOfALostNode ./integration/security

.PHONY: streams
streams: ## 30 minutes of random packet streams against a live node
	FLOTILLA_STREAM_SECONDS=1800 $(GO) test -v -count=1 -timeout 45m -run '^TestRandomStreams' ./integration/security

.PHONY: monitoring
monitoring: ## metrics, alert rules and dashboard against the real Prometheus
	FLOTILLA_MONITORING=1 $(GO) test -v -count=1 -timeout 30m -run '^Test(Prometheus|Metrics|Dashboard|Alert)' ./integration/admin

.PHONY: programs
programs: ## Node-RED, the C client libraries and a web page in Chromium, through outages of their node; installs what is missing, if it may
	./.ci/run programs

.PHONY: compatibility
compatibility: ## like programs, but writes the results to docs/compatibility.md instead of comparing them
	FLOTILLA_COMPATIBILITY=write ./.ci/run programs

.PHONY: netns
netns: build ## run the runbooks and a cluster's life behind HAProxy with the deb; NETNS=run keeps their output (needs root)
	ARCH=$$($(GO) env GOARCH) VERSION=$(PACKAGE_VERSION) $(NFPM) package --config deploy/packages/nfpm.yaml --target bin/netns.deb
	FLOTILLA_NETNS=$(or $(NETNS),write) FLOTILLA_NETNS_DEB=$(CURDIR)/bin/netns.deb \
		$(GO) test -v -count=1 -timeout 40m -run '^Test(OperationsManual|ClusterLife)$$' ./integration/docs

##@ Benchmarks

.PHONY: bench
bench: ## each benchmark, BENCHTIME rounds (default 1x, so that none rots); the long ones run with their long tests
	$(GO) test -run '^$$' -bench . -benchmem -benchtime $(BENCHTIME) -timeout 20m $(PKGS)

.PHONY: bench-figures
bench-figures: build ## the figures of docs/performance.md (bench-out/figures; needs root)
	bash integration/bench/figures.sh bench-out

.PHONY: bench-fleet
bench-fleet: build ## a fleet's rate, its connect and the loss of a node, beside mosquitto, nats-server and RabbitMQ (bench-out/fleet.md)
	bash integration/bench/fleet.sh bench-out

.PHONY: bench-peers
bench-peers: build ## this broker, mosquitto, nats-server and RabbitMQ in one run (bench-out/table.md)
	bash integration/bench/peers.sh bench-out

.PHONY: bench-latency
bench-latency: build ## latency and throughput on slow disks and links (bench-out/latency.md; four minutes)
	bash integration/bench/latency.sh bench-out

.PHONY: bench-failover
bench-failover: build ## how long clients wait after a crash or freeze, also with nats-server and RabbitMQ (bench-out/failover.md)
	bash integration/bench/failover.sh bench-out

.PHONY: bench-habits
bench-habits: build ## everyday workloads beside Mosquitto and OLD=BINARY; ROWS=REGEXP selects rows (bench-out/habits.md)
	bash integration/bench/habits.sh bench-out

.PHONY: bench-workload
bench-workload: build ## the cost of many slow devices and a shared subscription, beside BASELINE=PATH; ROWS=REGEXP selects rows (bench-out/workload.md)
	bash integration/bench/workload.sh bench-out

.PHONY: bench-compare
bench-compare: build ## throughput and idle CPU against the binary OLD=PATH (bench-out/compare.md; 90 seconds)
	bash integration/bench/compare.sh bench-out

.PHONY: bench-offline
bench-offline: build ## backlogs and broadcasts, beside OLD=PATH, nats-server and RabbitMQ (bench-out/offline.md; many hours in full)
	bash integration/bench/offline.sh bench-out

.PHONY: bench-memory
bench-memory: build ## nodes with 512 MiB under a backlog of 5 GB and 2,000 stalled readers (bench-out/memory.md)
	bash integration/bench/memory.sh bench-out

.PHONY: bench-scale
bench-scale: build ## throughput before and after growing from three to seven nodes (bench-out/scale.md; root, four minutes)
	bash integration/bench/scale.sh bench-out

.PHONY: bench-users
bench-users: ## logins, changes, memory and start time with 100,000 and a million users (one minute, 2 GiB)
	FLOTILLA_CURVES=1 $(GO) test -run '^$$' -bench '^BenchmarkManyUsers$$' -benchtime 1x -v ./cluster/internal/control/access

.PHONY: bench-idle
bench-idle: build ## memory and CPU for 50,000 idle connections (bench-out/idle.txt; three minutes)
	bash integration/bench/idle.sh bench-out

.PHONY: bench-routes
bench-routes: ## memory of FILTERS partitioned routes (default 1,000,000) on six stores and a gateway, and the cost of a lookup
	FLOTILLA_ROUTE_FILTERS=$(or $(FILTERS),1000000) $(GO) test -vet=off -v -count=1 -timeout 60m -run '^TestRouteMemory$$' ./integration/delivery

.PHONY: bench-connect
bench-connect: ## messages that each target of a connector stores in a second, beside "to: none" (two minutes)
	FLOTILLA_CONNECT_BENCH=$${FLOTILLA_CONNECT_BENCH:-3} $(GO) test -vet=off -v -count=1 -run '^TestBench$$' ./integration/connect

.PHONY: bench-curves
bench-curves: ## cost of a publish against sessions, retained messages, inbox depth and filters, 10^3 to 10^6
	FLOTILLA_CURVES=1 $(GO) test -run '^$$' -bench 'Curve|TrieMatch' -benchtime 10000x -timeout 60m ./raftfsm/state ./router
	FLOTILLA_CURVES=1 $(GO) test -run '^$$' -bench 'Load|FanOutStored' -benchtime 3x -timeout 60m ./raftfsm/state

.PHONY: dashboard-cost
dashboard-cost: ## how soon /ui is usable, what it weighs, and what it costs nodes with 10,000 clients or 100,000 topics
	FLOTILLA_DASHBOARD_COST=1 $(GO) test -v -count=1 -timeout 20m -run '^Test(Explorer)?Cost$$' ./integration/dashboard

##@ Packaging

.PHONY: build-connect
build-connect: ## build the static binary bin/flotilla-connect
	$(GO) build -ldflags "$(LDFLAGS)" -o bin/flotilla-connect ./cmd/flotilla-connect

.PHONY: dist
dist: ## release archives and SHA256SUMS in dist/; DIST_TARGETS="linux/arm64 darwin/arm64" selects platforms
	GO="$(GO)" REVISION=$(REVISION) deploy/dist.sh dist "$(VERSION)" $(DIST_TARGETS)

.PHONY: cross
cross: ## check that the programs compile for Windows and 32-bit Arm, or for CROSS_TARGETS
	GO="$(GO)" deploy/dist.sh - "$(VERSION)" $(CROSS_TARGETS)

.PHONY: packages
packages: build build-connect ## deb and rpm in dist/ (nfpm by go run, where it is not installed)
	mkdir -p dist
	for p in nfpm connect/nfpm; do for f in deb rpm; do ARCH=$$($(GO) env GOARCH) VERSION=$(PACKAGE_VERSION) $(NFPM) package --config deploy/packages/$$p.yaml --packager $$f --target dist/; done; done

.PHONY: packages-test
packages-test: ## deb, rpm, systemd unit and StatefulSet, tried out
	FLOTILLA_PACKAGES=1 $(GO) test -v -count=1 -timeout 30m -run '^Test(Packages|StatefulSet)' ./integration/install

.PHONY: image-test
image-test: ## build and run the Dockerfile's images (needs root, buildah, busybox-static, curl, jq and mosquitto-clients)
	FLOTILLA_DEPLOY=1 $(GO) test -vet=off -v -count=1 -timeout 45m -run '^TestImage$$' ./integration/install

.PHONY: compose-test
compose-test: ## the Compose runbooks (needs root, docker-compose, busybox-static, socat, jq and mosquitto-clients)
	PATH="$(CURDIR)/bin/tools/path:$$PATH" FLOTILLA_DEPLOY=1 \
		$(GO) test -vet=off -v -count=1 -timeout 45m -run '^TestComposeRunbooks$$' ./integration/install

.PHONY: kubernetes-test kubernetes-up
kubernetes-test: ## the chart and its runbooks on a real control plane (needs root; ten minutes)
kubernetes-up: ## keep that control plane running, for use through bin/kubernetes-shell
kubernetes-test kubernetes-up: build
	. .ci/tools.sh; for tool in helm kubectl etcd kube-{apiserver,controller-manager,scheduler}; do conda_tool $$tool; done
	PATH="$(CURDIR)/bin/tools/path:$$PATH:/usr/sbin" FLOTILLA_KUBERNETES=$(@:kubernetes-%=%) \
		FLOTILLA_BIN=$${FLOTILLA_BIN:-$(CURDIR)/bin/flotilla} $(GO) test -exec 'unshare --net --mount --pid --kill-child' \
		-vet=off -v -count=1 -timeout $(if $(filter %-up,$@),0,45m) -run '^TestKubernetes$$' ./integration/install

.PHONY: deploy-test
deploy-test: NETNS = run
deploy-test: image-test compose-test packages-test netns kubernetes-test ## run all deployment files and their runbooks (needs root)

.PHONY: screenshots
screenshots: ## pictures of /ui in bin/screenshots, after ten minutes of traffic
	FLOTILLA_SCREENSHOTS=$(CURDIR)/bin/screenshots \
		$(GO) test -count=1 -timeout 20m -run '^TestScreenshots$$' ./integration/dashboard
