# Flotilla. All that is needed is Go, make and a Go module proxy; 'make race' also needs a C compiler.

GO        ?= go
# Empty: the version in cmd/flotilla/VERSION.
VERSION   ?=
COMMIT    ?= $(shell git rev-parse --short HEAD 2>/dev/null)
LDFLAGS   := -s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT)
BUF       := github.com/bufbuild/buf/cmd/buf@v1.76.0
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
GOVULNCHECK := golang.org/x/vuln/cmd/govulncheck@v1.11.0
VULNDB    := golang.org/x/vulndb@v0.0.0-20261105234957-e22db6528018
# The Go release that builds releases. The go command downloads it; "local" selects the installed one.
RELEASE_TOOLCHAIN ?= go1.27.5
TEST_TIMEOUT ?= 45m
# How long a quick test may run without starting or ending a subtest. With the time for its stacks, that is three minutes.
HANG_TIMEOUT ?= 160s
# How often test-flaky runs each package with each GOMAXPROCS.
ROUNDS    ?= 5
PROCS     ?= 1,2,8
# How many packages test builds and runs at a time. Many tests wait, so a machine with up to four processors gets two
# more. Elsewhere, and if GOFLAGS has -p, the go command decides, which also knows a container's CPU quota.
TEST_JOBS ?= $(if $(filter -p=%,$(GOFLAGS)),,$(shell n=$$(getconf _NPROCESSORS_ONLN); [ $$n -gt 4 ] || echo $$((n + 2))))
RACE_TIMEOUT ?= 90m
# What chaos runs, and for how long each scenario breaks things.
SCENARIO  ?= all
TIME      ?= 20s
# How long soak runs operator steps and kills, or the traffic of ARGS=-endurance.
SOAK_TIME ?= $(if $(findstring -endurance,$(ARGS)),1h,20m)
# How long fuzz-kafka runs.
FUZZ_TIME ?= 10m
# Which targets fuzz runs, and how long it runs each.
FUZZ      ?= .
FUZZ_EACH ?= 1m
# How long sim runs random schedules, and how often it repeats one.
SIM_TIME  ?= 1m
RUNS      ?= 1
# Packages that a run is about; for instance: make test PKGS=./raftlog/...
PKGS      ?= ./...
# The real servers that differential compares with, how many generated scenarios it runs for each, and where they are installed.
SERVERS   ?= rabbitmq activemq mosquitto pulsar kafka
SEEDS     ?= 50
SERVERS_DIR ?= $(CURDIR)/bin/servers
# For bench-aged, for instance ARGS='-rows cli -sizes 1'; for bench-peers ARGS=-quick (see docs/reference/performance.md).
ARGS      ?=

# The compiler, the linker and vet collect garbage only when they near a memory limit. Tests do not inherit this.
TOOL_ENV := env GOGC=off GOMEMLIMIT=800MiB
# All targets compile with the same flags, so that they share the build cache. The binary is stripped, so the compiler
# writes no debug information. The user's own GOFLAGS come last and take precedence.
GOFLAGS := $(shell $(GO) env GOFLAGS 2>/dev/null)
ifeq ($(findstring $(TOOL_ENV),$(GOFLAGS)),)
GOFLAGS := -trimpath -gcflags=all=-dwarf=false '-toolexec=$(TOOL_ENV)' $(GOFLAGS)
endif
export GOFLAGS
export CGO_ENABLED := 0

.DEFAULT_GOAL := help
.PHONY: help help-all check-go goflags

FIRST_TARGETS := build demo check test test-long fmt lint race docs ci

help: ## Show the targets that a contributor needs first
	@for target in $(FIRST_TARGETS); do \
		awk -F ':.*## ' -v name=$$target '$$1 == name {printf "  make %-10s %s\n", $$1, $$2}' $(MAKEFILE_LIST); \
	done
	@printf "\n'make help-all' lists all targets, by task.\n"

help-all: ## Show this list
	@awk 'BEGIN {FS = ":.*## "} /^##@ / {printf "\n%s\n", substr($$0, 5)} \
		/^[a-z-]+:.*## / {printf "  make %-22s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

check-go:
	@GO='$(GO)' ./scripts/verify/check-go

# .ci/run passes these flags to its own go commands.
goflags:
	@echo "$$GOFLAGS"

##@ Build and run
.PHONY: build install demo streams clean

build: check-go ## Build bin/flotilla, statically
	@GO='$(GO)' ./scripts/build build -ldflags '$(LDFLAGS)' -o bin/flotilla

install: check-go ## Install flotilla into GOBIN
	@GO='$(GO)' ./scripts/build install -ldflags '$(LDFLAGS)'

demo: build ## Produce 20,000 events to three brokers, kill a leader and verify every record
	@$(GO) build -o bin/demo ./scripts/demo
	@./bin/demo -flotilla bin/flotilla

streams: build bin/streams/lib ## Stream processing with Kafka Streams, exactly once while workers and brokers die; PROTOCOL=classic (needs Java and Maven)
	@javac -cp 'bin/streams/lib/*' -d bin/streams/classes scripts/verify/streams/Delays.java
	@$(GO) build -o bin/streams/streams ./scripts/verify/streams
	@./bin/streams/streams -flotilla bin/flotilla -classpath 'bin/streams/classes:bin/streams/lib/*' $(if $(PROTOCOL),-protocol $(PROTOCOL))

bin/streams/lib: scripts/verify/streams/pom.xml
	@for t in java javac mvn; do command -v $$t >/dev/null || { echo "make streams needs $$t"; exit 1; }; done
	mvn --batch-mode --quiet --file scripts/verify/streams/pom.xml dependency:copy-dependencies -DoutputDirectory='$(CURDIR)/$@'
	@touch $@

clean: ## Remove build output
	rm -rf bin dist

##@ Check a change
.PHONY: check test test-long test-flaky test-tools fmt vet lint lint-nested race race-sample compat compat-api vulns ci bin/tiers/tiers

check: bin/tiers/tiers ## Check the format, run go vet, and run the short tests that start no broker
	@GO='$(GO)' ./scripts/verify/check

# scripts/verify/tiers/tiers.txt divides the tests between test and test-long. The runner's folder is put on PATH.
bin/tiers/tiers: check-go
	@$(GO) build -buildvcs=false -o $@ ./scripts/verify/tiers

# The compiler and the linker run at a low priority, so that they do not delay the tests that run beside them.
TEST_FLAGS = -vet=off $(TEST_JOBS:%=-p %) -toolexec 'nice $(TOOL_ENV)' -timeout $(TEST_TIMEOUT)
NAMED_PKGS = $(if $(filter file,$(origin PKGS)),,$(PKGS))

test: bin/tiers/tiers ## Run the quick tests of every layer and protocol; PKGS=./raftlog/... runs all tests of those packages
	@GO='$(GO)' $< -hang $(HANG_TIMEOUT) $(if $(NAMED_PKGS),all,quick) $(PKGS) $(TEST_FLAGS)
	$(if $(filter ./...,$(NAMED_PKGS)),@$(MAKE) --no-print-directory replay)

test-long: bin/tiers/tiers ## Run the other tests: simulations, slow cluster tests, and the replay of real servers' answers
	@GO='$(GO)' $< $(if $(NAMED_PKGS),all,long) $(PKGS) $(TEST_FLAGS)
	$(if $(filter ./...,$(PKGS)),@$(MAKE) --no-print-directory replay)

# The load slows every test down, and would starve a compiler at a low priority.
test-flaky: HANG_TIMEOUT = 10m
test-flaky: bin/tiers/tiers ## Run the quick tests ROUNDS=5 times with each of PROCS=1,2,8, shuffled, beside a load on all processors or on LOAD=; PKGS=, SEED=, ARGS='-run TestName'
	@GO='$(GO)' $< -hang $(HANG_TIMEOUT) -rounds $(ROUNDS) -procs $(PROCS) $(SEED:%=-seed %) $(LOAD:%=-load %) \
		quick $(PKGS) -vet=off $(TEST_JOBS:%=-p %) -timeout 0 $(ARGS)

test-tools: check-go ## Test the release tool, the soak's checks and the benchmark of other systems
	$(GO) -C scripts/deploy/release test -vet=off ./...
	$(GO) -C scripts/chaos/soak test -vet=off ./...
	$(GO) -C scripts/bench/peers test -vet=off ./...
	$(GO) -C scripts/internal/volume test -vet=off ./...

fmt: check-go ## Format all Go files
	gofmt -w $$(git ls-files -co --exclude-standard '*.go' | grep -v '\.pb\.go$$')

vet: check-go ## Run go vet
	$(GO) vet $(PKGS)
	$(GO) vet -tags buggify ./broker

# With Go's defaults, staticcheck spends much of its time collecting garbage.
LINTER = bin/$(notdir $(STATICCHECK))/staticcheck
LINT = GOGC=400 GOMEMLIMIT=6GiB '$(CURDIR)/$(LINTER)'

.PHONY: linter
linter: $(LINTER)

$(LINTER): | check-go
	GOBIN='$(CURDIR)/$(@D)' $(GO) install $(STATICCHECK)

lint: linter ## Run staticcheck
	$(LINT) $(PKGS)
	$(LINT) -tags buggify ./broker

lint-nested: linter ## Check the nested modules with go mod tidy, go vet and staticcheck
	@for m in $$(git ls-files -co --exclude-standard '*/go.mod' ':!*/testdata/*'); do \
		echo "$${m%/*}"; \
		(cd "$${m%/*}" && $(GO) mod tidy -diff && $(GO) vet ./... && $(LINT) ./...) || exit 1; \
	done

race: check-go ## Run both tiers with -short under the race detector (needs a C compiler)
	CGO_ENABLED=1 $(GO) test -race -short -parallel 1 -timeout $(RACE_TIMEOUT) $(PKGS)

race-sample: check-go ## Run a twelfth of the tests under the race detector; PART=0 to 11, by default from the commit
	@GO='$(GO)' ./scripts/verify/race-sample $(PART)

compat: compat-api ## Compare the Go API, flags, settings, routes and gRPC schema with the last release
	$(GO) test -vet=off ./cmd/flotilla -run '^TestReleased'

# The part of compat that the tiers do not run.
compat-api: check-go
	$(GO) -C scripts/verify/compat test -vet=off .
	$(GO) -C scripts/verify/compat run .

vulns: check-go ## Scan for known vulnerabilities
	@GO='$(GO)' GOVULNCHECK='$(GOVULNCHECK)' VULNDB='$(VULNDB)' ./scripts/verify/vulncheck

ci: ## What CI runs: tests, format, vet, lint, race detector, generated code, conformance, soak, demo
	./.ci/run

##@ Generate files
.PHONY: docs proto proto-check

docs: check-go ## Generate the references of the CLI, configuration, error codes and metrics, and the tables of differences
	$(GO) test -count=1 ./cmd/flotilla ./broker/metrics -run '^TestReferencePages$$' -update
	$(DIFFERENTIAL) -p 1 $(SERVERS:%=./%) -run '^TestDifferential$$/^Manual$$' -update

proto: check-go ## Generate the gRPC code from proto/
	cd proto && $(GO) run $(BUF) lint && $(GO) run $(BUF) generate

proto-check: check-go ## Check that the generated gRPC code is up to date
	@GO='$(GO)' BUF='$(BUF)' ./scripts/verify/proto-check

##@ Inject faults
.PHONY: sim chaos soak bin/soak ordinary ordinary-short fuzz fuzz-kafka test-overload test-power test-stall test-stall-short

sim: check-go ## Simulate whole clusters under random faults on a virtual clock; SIM_TIME=5m, SEED= or SIM=name repeats one, RUNS= times, SIM=sick, links or pairs has lasting faults, STALLS=1 injects goroutine stalls
	$(GO) test $(if $(STALLS),-overlay "$$($(GO) run ./scripts/verify/stalls bin/stalls)") -count=1 -timeout 0 -v ./broker/brokertest/sim -run '^TestSchedules$$' -sim.time $(SIM_TIME) -sim.runs $(RUNS) $(if $(SEED),-sim.seed $(SEED)) $(if $(SIM),-sim.scenario $(SIM)) $(ARGS)

chaos: build ## Inject faults into real brokers and check the result; SCENARIO=kill-leader (or all, list), TIME=20s of faults each, SEED=, REPEAT=, FROM=older binary
	@$(GO) build -o bin/chaos ./scripts/chaos
	@./bin/chaos -flotilla bin/flotilla -scenario $(SCENARIO) -time $(TIME) $(if $(SEED),-seed $(SEED)) $(if $(REPEAT),-repeat $(REPEAT)) $(if $(FROM),-from '$(FROM)') $(ARGS)

bin/soak: check-go
	@$(GO) -C scripts/chaos/soak build -o '$(CURDIR)/$@' .

soak: $(if $(SHORT_EXPIRY),,build) bin/soak ## Run clients of every protocol under operator steps and kills; SOAK_TIME=20m, SEED=, ARGS=-h for more
	@$(if $(SHORT_EXPIRY),overlay=$$($(GO) -C scripts/chaos/soak run ./shortexpiry '$(CURDIR)' '$(CURDIR)/bin/shortexpiry') && $(GO) build -overlay "$$overlay" -o bin/shortexpiry/flotilla ./cmd/flotilla)
	@./bin/soak -flotilla bin/$(if $(SHORT_EXPIRY),shortexpiry/)flotilla -time $(SOAK_TIME) $(if $(SEED),-seed $(SEED)) $(ARGS)

ORDINARY = ./bin/soak -ordinary -flotilla bin/flotilla -seed $(or $(SEED),1) $(if $(SWEEP),-sweep $(SWEEP)) $(ARGS)

ordinary: build bin/soak ## Check that well-behaved applications come through everyday events unharmed; FROM=version, commit or binary compares with a release, and with SWEEP=30m does so in drawn trials (needs Java, Maven and Python; some events need root)
	@./scripts/conformance/kafka/setup java-driver python
	@test -x bin/ordinary-python/bin/pip || python3 -m venv bin/ordinary-python
	@bin/ordinary-python/bin/pip install --quiet --disable-pip-version-check --requirement scripts/chaos/soak/programs/requirements.txt
	@test -d bin/jms-jars || mvn -q -B -f scripts/conformance/jms/pom.xml dependency:copy-dependencies \
		-DoutputDirectory='$(CURDIR)/bin/jms-jars'
	@$(if $(FROM),from=$$(GO='$(GO)' ./scripts/verify/release-binary '$(FROM)') && $(ORDINARY) -from "$$from",$(ORDINARY))

ordinary-short: build bin/soak ## Run the part of ordinary that CI runs, in under two minutes (needs Python)
	@./scripts/conformance/kafka/setup python
	@$(ORDINARY) -short

fuzz: check-go ## Run each fuzz target for FUZZ_EACH=1m; PKGS= and FUZZ=pattern select targets
	@GO='$(GO)' ./scripts/verify/fuzz '$(FUZZ_EACH)' '$(FUZZ)' $(PKGS)

fuzz-kafka: check-go ## Fuzz the Kafka listener for FUZZ_TIME under the race detector, checking availability and memory
	CGO_ENABLED=1 $(GO) test -race -count=1 -timeout 0 -v ./broker/kafka/kafkafuzz -soak $(FUZZ_TIME) -soak-seed $(or $(SEED),0)

test-overload: build ## Overload all listeners of three brokers in cgroups of 512 MiB; needs root
	$(GO) run ./scripts/bench/memory/overload -flotilla bin/flotilla $(ARGS)

test-power: build ## Cut the power of three brokers' volumes under load; CUTS=30, SEED=, FROM=version, commit or binary starts after every other cut (needs root, xfsprogs and btrfs-progs)
	@$(GO) -C scripts/bench/peers build -o '$(CURDIR)/bin/power' ./power
	@from=$(if $(FROM),$$(GO='$(GO)' ./scripts/verify/release-binary '$(FROM)')) && \
		./bin/power -flotilla bin/flotilla -from "$$from" $(if $(CUTS),-cuts $(CUTS)) $(if $(SEED),-seed $(SEED)) $(ARGS)

test-stall: build ## Stall hundreds of clients on every path of a message, and on all at once; ARGS='-run Path/kafka'
	$(GO) -C scripts/chaos/stall test -vet=off -count=1 -timeout 2h -v -parallel 2 -flotilla '$(CURDIR)/bin/flotilla' $(ARGS)

test-stall-short: ## Check that every listener has a path, and the memory of a few paths
	@$(MAKE) --no-print-directory test-stall ARGS="-clients 100 -timed=false -run 'Listener|Path/grpc/(browse|receive)/read-large|Path/http/records-compressed/large|Path/kafka/fetch/send-large'"

##@ Test with third-party clients
.PHONY: conformance conformance-short conformance-kafka conformance-kgo conformance-amqp conformance-jms
.PHONY: conformance-mqtt conformance-pulsar conformance-kinesis conformance-sqs conformance-pubsub
.PHONY: conformance-registry conformance-debian matrix differential replay bin/replay/flotilla applications applications-short
.PHONY: applications-operations

conformance: conformance-pulsar conformance-kinesis conformance-mqtt conformance-jms conformance-registry conformance-amqp conformance-rabbithttp conformance-sqs conformance-pubsub conformance-kafka ## Run the conformance suites of all protocols

conformance-short: export FLOTILLA_BINARY = $(CURDIR)/bin/flotilla
conformance-short: build ## Run a short case of each suite that has a Go client; 'make matrix' has cases for the others
	$(GO) -C scripts/conformance/sqs test -vet=off -count=1 -v -run '^(TestIsolation|TestSDKs)$$/^go$$' .
	$(GO) -C scripts/conformance/pubsub test -vet=off -count=1 -v -run '^TestClients$$/^go$$/^(exactly_once_in_order|push)$$' .
	$(GO) -C scripts/conformance/kafka test -vet=off -count=1 -v -run '^TestFranz$$/^(compression|group_of_three|resume|seek)$$' .
	$(GO) -C scripts/conformance/kinesis test -vet=off -count=1 -v -run '^TestSDKs$$/^go$$' .
	$(GO) -C scripts/conformance/registry test -vet=off -count=1 -v -run '^TestFranz$$' .
	$(GO) -C scripts/conformance/jms test -vet=off -count=1 -v -run '^TestGoAMQP$$' .

# Make's abspath would split a path at its spaces.
FROM_PATH = $(if $(filter-out /%,$(firstword $(FROM))),$(CURDIR)/)$(FROM)

# Without a list of packages, go test also shows the output of a passing run, which has the retries.
matrix: build ## Run every protocol through every operation on a cluster; ARGS='-run Matrix/Kill -protocols mqtt', FROM=older binary
	$(GO) -C scripts/conformance/matrix test -vet=off -count=1 -timeout 20m $(ARGS) -flotilla '$(CURDIR)/bin/flotilla' $(if $(FROM),-from '$(FROM_PATH)')

.PHONY: test-upgrade
test-upgrade: build ## Upgrade clusters from the last release, which is built from Git history unless FROM= names its binary
	@GO='$(GO)' ./scripts/verify/upgrade '$(FROM_PATH)'

DIFFERENTIAL = $(GO) -C scripts/conformance/differential test -vet=off -count=1

differential: bin/replay/flotilla ## Compare with the real servers; SERVERS=rabbitmq, SEEDS=500, SEED=, ARGS=-update (needs Java, Maven and micromamba)
	./scripts/conformance/differential/setup '$(SERVERS_DIR)' $(SERVERS)
	$(DIFFERENTIAL) -p 1 -timeout 0 -v $(SERVERS:%=./%) -flotilla '$(CURDIR)/$<' -packages '$(SERVERS_DIR)' -real -seeds $(SEEDS) $(if $(SEED),-seed $(SEED)) $(ARGS)

REPLAY_JOBS ?= 2
REPLAY_REPORT = $(CURDIR)/bin/replay/second-attempts.txt

replay: bin/replay/flotilla ## Compare with the recorded answers of the real servers; SERVERS=rabbitmq, ARGS=-survey
	$(DIFFERENTIAL) ./harness
	@: > '$(REPLAY_REPORT)'
	$(DIFFERENTIAL) -p $(REPLAY_JOBS) -timeout $(TEST_TIMEOUT) $(SERVERS:%=./%) -flotilla '$(CURDIR)/$<' -report '$(REPLAY_REPORT)' $(ARGS); \
		status=$$?; cat '$(REPLAY_REPORT)'; exit $$status

# Some of these applications kill brokers, which would fail the calls that a switch has relayed through them.
applications: bin/replay/flotilla ## Run the same Kafka applications against Kafka and Flotilla; SEEDS=300, SEED=, ARGS=-update (needs Java, Maven, Python, Node.js and Cargo)
	./scripts/conformance/kafka/setup java-driver python js rust-driver
	./scripts/conformance/differential/setup '$(SERVERS_DIR)' kafka
	BUGGIFY_SEED=off $(DIFFERENTIAL) -timeout 0 -v ./applications -skip TestOperations -flotilla '$(CURDIR)/$<' -packages '$(SERVERS_DIR)' -real -shrink 0 -seeds $(SEEDS) $(if $(SEED),-seed $(SEED)) $(ARGS)

applications-short: bin/replay/flotilla ## Compare Kafka applications with Kafka's recorded answers (needs Java, Maven, Python and Node.js)
	./scripts/conformance/kafka/setup java-driver python js
	$(DIFFERENTIAL) ./applications -skip TestOperations -flotilla '$(CURDIR)/$<' $(ARGS)

applications-operations: build ## Run eleven Kafka clients through restarts, kills and other operations, and compare with Kafka's recorded results; ARGS=-record runs Kafka (needs Java, Maven, Python, Node.js and a C compiler)
	./scripts/conformance/kafka/setup loops
	$(if $(findstring -record,$(ARGS)),./scripts/conformance/differential/setup '$(SERVERS_DIR)' kafka)
	$(DIFFERENTIAL) -timeout 0 -v ./applications -run TestOperations -flotilla '$(CURDIR)/bin/flotilla' -packages '$(SERVERS_DIR)' $(ARGS)

# Without profile-guided optimisation, this binary is linked from the packages that the tests have compiled. Its tag
# makes rare paths run at random.
bin/replay/flotilla: check-go
	$(GO) build -pgo=off -tags buggify -ldflags '-s -w' -o $@ ./cmd/flotilla

conformance-kafka: build ## Test with Kafka clients in five languages (installed into CONFORMANCE_CACHE)
	./scripts/conformance/kafka/setup
	cd scripts/conformance/kafka && FLOTILLA_BINARY='$(CURDIR)/bin/flotilla' $(GO) test -count=1 -timeout 60m -v . $(ARGS)

conformance-kgo: build ## Run franz-go's own tests against a cluster (RECORDS= for its larger ones); ARGS=-kafka-go: those of kafka-go; ARGS='-librdkafka DIR': of librdkafka
	cd scripts/conformance/kafka && $(GO) run ./suites -flotilla '$(CURDIR)/bin/flotilla' $(if $(RECORDS),-records $(RECORDS)) $(ARGS)

conformance-amqp: build ## Run rabbitmq_exporter, and Celery, Spring AMQP and PerfTest while brokers are killed (needs Python, Java and Maven)
	@test -x bin/amqp-python/bin/python || python3 -m venv bin/amqp-python
	@bin/amqp-python/bin/pip install --quiet --disable-pip-version-check --requirement scripts/conformance/amqp/requirements.txt
	@for c in spring perftest; do \
		test -d bin/amqp-$$c || mvn -q -B -f scripts/conformance/amqp/$$c.xml dependency:copy-dependencies \
			-DoutputDirectory='$(CURDIR)'/bin/amqp-$$c || exit 1; \
	done
	$(GO) -C scripts/conformance/amqp build -o '$(CURDIR)/bin/' github.com/kbudde/rabbitmq_exporter
	$(GO) -C scripts/conformance/amqp test -count=1 -v . $(ARGS)

.PHONY: conformance-rabbithttp
conformance-rabbithttp: build ## Run rabbit-hole's suite and rabbitmqadmin (needs Python, micromamba, and the ports 5672 and 15672)
	./scripts/conformance/differential/setup '$(CURDIR)/bin/servers' rabbitmq
	$(GO) -C scripts/conformance/rabbithttp test -vet=off -c -o '$(CURDIR)/bin/rabbithole.test' github.com/michaelklishin/rabbit-hole/v3
	$(GO) -C scripts/conformance/rabbithttp test -count=1 -v . $(ARGS)

conformance-jms: build ## Run Qpid JMS, activemq-client, Spring and stomp.py (needs Java, Maven and Python)
	@test -d bin/jms-jars || mvn -q -B -f scripts/conformance/jms/pom.xml dependency:copy-dependencies \
		-DoutputDirectory='$(CURDIR)/bin/jms-jars'
	javac -encoding UTF-8 -proc:none -cp 'bin/jms-jars/*' -d bin/jms-classes scripts/conformance/jms/*.java
	@test -x bin/jms-python/bin/python || python3 -m venv bin/jms-python
	@bin/jms-python/bin/pip install --quiet --disable-pip-version-check --requirement scripts/conformance/jms/requirements.txt
	$(GO) -C scripts/conformance/jms test -count=1 -v . $(ARGS)

conformance-mqtt: build ## Run Paho and Mosquitto's clients while brokers are killed (needs Python and mosquitto-clients)
	@test -x bin/mqtt-python/bin/python || python3 -m venv bin/mqtt-python
	@bin/mqtt-python/bin/pip install --quiet --disable-pip-version-check --requirement scripts/conformance/mqtt/requirements.txt
	$(GO) -C scripts/conformance/mqtt test -count=1 -v . $(ARGS)

conformance-pulsar: build ## Run Pulsar's Java client and pulsar-perf while brokers are killed, and pulsar-admin (needs Java and Maven)
	@test -d bin/pulsar-jars || mvn -q -B -f scripts/conformance/pulsar/pom.xml dependency:copy-dependencies \
		-DoutputDirectory='$(CURDIR)/bin/pulsar-jars'
	@test -d bin/pulsar-admin-jars || mvn -q -B -f scripts/conformance/pulsar/admin.xml dependency:copy-dependencies \
		-DoutputDirectory='$(CURDIR)/bin/pulsar-admin-jars'
	javac -encoding UTF-8 -proc:none -cp 'bin/pulsar-jars/*:bin/pulsar-admin-jars/*' -d bin/pulsar-classes scripts/conformance/pulsar/*.java
	$(GO) -C scripts/conformance/pulsar test -count=1 -v . $(ARGS)

conformance-kinesis: build ## Run the AWS SDKs, Flink and KCL against the Kinesis listener (needs Java, Maven, Python and npm)
	@test -d bin/kinesis-jars || mvn -q -B -f scripts/conformance/kinesis/pom.xml dependency:copy-dependencies \
		-DoutputDirectory='$(CURDIR)/bin/kinesis-jars'
	@test -d bin/kinesis-flink || mvn -q -B -f scripts/conformance/kinesis/flink.xml dependency:copy-dependencies \
		-DoutputDirectory='$(CURDIR)/bin/kinesis-flink'
	@test -d bin/kinesis-kcl || mvn -q -B -f scripts/conformance/kinesis/kcl.xml dependency:copy-dependencies \
		-DoutputDirectory='$(CURDIR)/bin/kinesis-kcl'
	@test -d bin/kinesis-moto || python3 -m pip install --quiet --disable-pip-version-check --target bin/kinesis-moto \
		--requirement scripts/conformance/kinesis/dynamodb.txt
	@test -d bin/kinesis-python || python3 -m pip install --quiet --disable-pip-version-check --target bin/kinesis-python \
		--requirement scripts/conformance/kinesis/requirements.txt
	@test -d bin/kinesis-js/node_modules || { mkdir -p bin/kinesis-js && cd bin/kinesis-js && \
		cp ../../scripts/conformance/kinesis/package*.json . && npm ci --no-audit --no-fund --ignore-scripts; }
	$(GO) -C scripts/conformance/kinesis test -count=1 -timeout 20m -v . $(ARGS)

conformance-sqs: build ## Test with the AWS SDKs for Go and, if installed, Python (boto3, Celery), Java and JavaScript
	@test -x bin/sqs-python/bin/python || ! command -v python3 >/dev/null || python3 -m venv bin/sqs-python
	@test ! -x bin/sqs-python/bin/pip || bin/sqs-python/bin/pip install --quiet --disable-pip-version-check --requirement scripts/conformance/sqs/requirements.txt
	@test -d bin/sqs-java || ! command -v mvn >/dev/null || mvn -q -B -f scripts/conformance/sqs/pom.xml dependency:copy-dependencies -DoutputDirectory='$(CURDIR)/bin/sqs-java'
	@test -d bin/sqs-js/node_modules || ! command -v npm >/dev/null || { mkdir -p bin/sqs-js && cp scripts/conformance/sqs/package*.json bin/sqs-js && cd bin/sqs-js && npm ci --no-audit --no-fund --ignore-scripts; }
	cd scripts/conformance/sqs && FLOTILLA_BINARY='$(CURDIR)/bin/flotilla' CONFORMANCE_SQS_PYTHON='$(CURDIR)/bin/sqs-python' CONFORMANCE_SQS_JAVA='$(CURDIR)/bin/sqs-java' CONFORMANCE_SQS_JS='$(CURDIR)/bin/sqs-js/node_modules' $(GO) test -count=1 -timeout 10m -v . $(ARGS)

conformance-pubsub: build ## Test under broker failures with the Pub/Sub clients for Go and, if installed, Python and Java
	@test -x bin/pubsub-python/bin/python || ! command -v python3 >/dev/null || python3 -m venv bin/pubsub-python
	@test ! -x bin/pubsub-python/bin/pip || bin/pubsub-python/bin/pip install --quiet --disable-pip-version-check --requirement scripts/conformance/pubsub/requirements.txt
	@test -d bin/pubsub-java || ! command -v mvn >/dev/null || mvn -q -B -f scripts/conformance/pubsub/pom.xml dependency:copy-dependencies -DoutputDirectory='$(CURDIR)/bin/pubsub-java'
	cd scripts/conformance/pubsub && FLOTILLA_BINARY='$(CURDIR)/bin/flotilla' CONFORMANCE_PUBSUB_PYTHON='$(CURDIR)/bin/pubsub-python' CONFORMANCE_PUBSUB_JAVA='$(CURDIR)/bin/pubsub-java' $(GO) test -count=1 -timeout 10m -v . $(ARGS)

conformance-registry: build ## Run Confluent's Python serializers and franz-go's registry client while brokers are killed
	@test -x bin/registry-python/bin/python || python3 -m venv bin/registry-python
	@bin/registry-python/bin/pip install --quiet --disable-pip-version-check --requirement scripts/conformance/registry/requirements.txt
	$(GO) -C scripts/conformance/registry test -count=1 -v . $(ARGS)

conformance-debian: build ## Run Debian 12's clients against a secured cluster (needs the packages in scripts/conformance/debian/packages.txt)
	$(GO) -C scripts/conformance/debian test -count=1 -v . $(ARGS)

##@ Test with other systems
.PHONY: test-examples test-console test-monitoring test-object-store test-mirror test-chart test-kubernetes tables

test-examples: build ## Run the manual's examples with real clients (needs Linux, Python, Java, Maven, Node.js, ip, curl, kcat, grpcurl and mosquitto-clients)
	@test -x bin/examples-python/bin/python || python3 -m venv bin/examples-python
	@bin/examples-python/bin/pip install --quiet --disable-pip-version-check --requirement scripts/verify/docs/testdata/requirements.txt
	$(GO) test -count=1 -timeout 40m -v ./scripts/verify/docs -run '^TestClientExamples$$' -clients '$(CURDIR)/bin' $(ARGS)

test-console: build ## Test the web console in Chromium, if installed
	cd scripts/conformance/console && FLOTILLA_BINARY='$(CURDIR)/bin/flotilla' $(GO) test -count=1 -timeout 15m -v . $(ARGS)

test-monitoring: build ## Test the alerts and the dashboard with a real Prometheus that watches a cluster (needs prometheus and promtool)
	FLOTILLA_BINARY='$(CURDIR)/bin/flotilla' $(GO) test -count=1 -timeout 10m -v ./scripts/deploy/monitoring ./broker/internal/admin/overview

test-object-store: build ## Test against SeaweedFS, MinIO and emulators of Azure and Google behind a fault-injecting proxy (installs what is missing)
	./scripts/conformance/kafka/setup
	FLOTILLA_SEAWEEDFS=$$(./scripts/verify/seaweedfs) && FLOTILLA_MINIO=$$(./scripts/verify/minio) && \
		FLOTILLA_AZURITE=$$(./scripts/verify/azurite) && FLOTILLA_FAKE_GCS=$$(./scripts/verify/fake-gcs-server) && \
		export FLOTILLA_SEAWEEDFS FLOTILLA_MINIO FLOTILLA_AZURITE FLOTILLA_FAKE_GCS && \
		FLOTILLA_BINARY='$(CURDIR)/bin/flotilla' $(GO) test -count=1 -timeout 20m -v ./broker/internal/storage/objectstore/... && \
		FLOTILLA_BINARY='$(CURDIR)/bin/flotilla' $(GO) -C scripts/conformance/kafka test -count=1 -v -run '^TestTieredReplay$$' .

tables: build ## Compare Iceberg tables with their topics and with PostgreSQL and MySQL in Spark, PyIceberg and DuckDB, under kills (needs Python, Java, Maven, PostgreSQL and MySQL)
	@$(GO) build -o bin/tables ./scripts/verify/tables
	@python=$$(./scripts/verify/tables/python) && weed=$$(./scripts/verify/seaweedfs) && java=$$(./scripts/verify/tables/java/setup) && \
		./bin/tables -flotilla bin/flotilla -python "$$python" -java "$$java" -weed "$$weed" $(ARGS)

MIRROR_JARS = $${CONFORMANCE_CACHE:-$${XDG_CACHE_HOME:-$$HOME/.cache}/flotilla/conformance}
MIRROR_TEST = $(GO) test -count=1 ./scripts/verify/mirroring -flotilla "$(CURDIR)/bin/flotilla" -jars "$(MIRROR_JARS)"

test-mirror: build ## Test mirrors from a real Kafka and between two clusters (needs Java)
	@./scripts/conformance/kafka/setup
	$(MIRROR_TEST) -v $(ARGS)

test-chart: check-go ## Lint the Helm chart and check its rendered manifests (installs helm if it is missing)
	@GO='$(GO)' ./scripts/deploy/helm/check

test-kubernetes: build ## Test the Helm chart under load in a private Kubernetes cluster (needs root; see docs/internals/testing.md)
	$(GO) build -o bin/kubernetes/ ./scripts/verify/kubernetes/...
	$(GO) -C scripts/deploy/release run . image -binary ../../../bin/flotilla -tag localhost/flotilla:test -out ../../../bin/kubernetes/flotilla.tar
	$(GO) -C scripts/deploy/release run . image -binary ../../../bin/kubernetes/pause -tag localhost/pause:test -out ../../../bin/kubernetes/pause.tar
	./scripts/verify/kubernetes/isolate bin/kubernetes bin/kubernetes/kubernetes $(ARGS)

##@ Run every night
NIGHTLY := flaky checks race sim scale chaos power fuzz conformance kafka debian differential examples console monitoring
NIGHTLY += stores mirror tables upgrade packages kubernetes stall ordinary sweep memory overload noisy
.PHONY: nightly $(NIGHTLY:%=nightly-%)

nightly: ## Run every test that CI leaves out, and list the results; takes many hours. nightly-PART runs one part of scripts/verify/nightly
	@GO='$(GO)' ./scripts/verify/nightly $(NIGHTLY)

$(NIGHTLY:%=nightly-%): nightly-%:
	@GO='$(GO)' ./scripts/verify/nightly $*

##@ Measure
.PHONY: bench-aged bench-peers bench-queues bench-mirror memory scale scale-calibrate pgo

AGED = $(GO) build -o bin/aged ./scripts/bench/aged && ./bin/aged -flotilla bin/flotilla

# The default rows, and those with these words in their names, use third-party clients.
AGED_NEEDS_CLIENTS = $(if $(findstring -rows,$(ARGS)),$(strip $(foreach word,-openwire -amqp shards,$(findstring $(word),$(ARGS)))),all)

bench-aged: build $(if $(AGED_NEEDS_CLIENTS),aged-clients) ## Measure a broker with 4 TB, 20,000 groups and long histories, or a single feature; ARGS=-h for more
	@$(AGED) $(ARGS)

.PHONY: aged-clients
aged-clients:
	@test -d bin/jms-jars || ! command -v mvn >/dev/null || mvn -q -B -f scripts/conformance/jms/pom.xml \
		dependency:copy-dependencies -DoutputDirectory='$(CURDIR)/bin/jms-jars'
	@test -d bin/kinesis-kcl || ! command -v mvn >/dev/null || mvn -q -B -f scripts/conformance/kinesis/kcl.xml \
		dependency:copy-dependencies -DoutputDirectory='$(CURDIR)/bin/kinesis-kcl'
	@test -d bin/kinesis-moto || ! test -d bin/kinesis-kcl || python3 -m pip install --quiet --disable-pip-version-check \
		--target bin/kinesis-moto --requirement scripts/conformance/kinesis/dynamodb.txt

# These released targets are aliases for optional rows of bench-aged. In ARGS, -trickle selects the row flush.
AGED_ALIASES := bench bench-console bench-counts bench-declare bench-tables bench-tiering recovery schedule
.PHONY: $(AGED_ALIASES)
bench: ROWS = cli -profiles bin/profiles
bench-console: ROWS = console
bench-counts: ROWS = counts
bench-declare: ROWS = declare
bench-tables: ROWS = table-backlog,table-latency
bench-tiering: ROWS = tiering
recovery: ROWS = restart -timeout 330s
schedule: ROWS = schedule
$(AGED_ALIASES): build
	@$(AGED) -sizes 1 -rows $(ROWS) $(patsubst -trickle,-rows flush,$(ARGS))

bench-peers: build ## Benchmark against NATS JetStream and Apache Kafka; ARGS=-quick: Kafka and the baselines, in 16 minutes
	cd scripts/bench/peers && $(GO) build -o ../../../bin/nats-server github.com/nats-io/nats-server/v2 && $(GO) build -o ../../../bin/benchpeers .
	@./bin/benchpeers -flotilla bin/flotilla -nats bin/nats-server -kafka bin/kafka $(ARGS)

bench-queues: build ## Benchmark queues against RabbitMQ (Debian: apt install rabbitmq-server) and JetStream; ARGS=-quick for a short run
	cd scripts/bench/peers && $(GO) build -o ../../../bin/nats-server github.com/nats-io/nats-server/v2 && $(GO) build -o ../../../bin/benchpeers .
	@./bin/benchpeers -queues -flotilla bin/flotilla -nats bin/nats-server $(ARGS)

bench-mirror: build ## Compare a mirror's throughput and lag with MirrorMaker 2 (needs Java and 10 GB of disk)
	@./scripts/conformance/kafka/setup
	@$(MIRROR_TEST) -run '^$$' -bench . -benchtime 1x $(ARGS)

memory: build ## Check that broker memory stays flat under load, 2,000 connections and lagging consumers
	@$(GO) build -o bin/memory ./scripts/bench/memory
	@./bin/memory -flotilla bin/flotilla $(ARGS)

scale: check-go ## Simulate failures of 100 brokers with 100,000 partitions; ARGS='-brokers 30 -partitions 30000'
	$(GO) test -count=1 -timeout 0 -v ./broker/internal/testkit/scalesim -run '^TestScale$$' -scale $(ARGS)

scale-calibrate: build ## Fit the costs of 'make scale' to real clusters, and compare both; ARGS='-sizes 3x2000,10x2000,20x3000'
	$(GO) test -count=1 -timeout 0 -v ./broker/internal/testkit/scalesim -run '^TestCalibrate$$' -calibrate -flotilla '$(CURDIR)/bin/flotilla' $(ARGS)

pgo: build ## Record cmd/flotilla/default.pgo, a CPU profile of a mixed workload for profile-guided optimisation
	$(GO) -C scripts/bench/peers build -o ../../../bin/benchpeers .
	@./bin/benchpeers -flotilla bin/flotilla -pgo cmd/flotilla/default.pgo

##@ Release
.PHONY: release test-packages test-image compat-record

release: export GOTOOLCHAIN = $(RELEASE_TOOLCHAIN)
release: check-go ## Build archives, packages, images, SBOMs and checksums in dist/; VERSION=1.2.3, PLATFORMS=linux/amd64
	@GO='$(GO)' GOVULNCHECK='$(GOVULNCHECK)' VULNDB='$(VULNDB)' ./scripts/verify/vulncheck --release
	rm -f dist/flotilla_* dist/SHA256SUMS
	GO='$(GO)' $(GO) -C scripts/deploy/release run . build $(if $(filter file,$(origin VERSION)),,-version '$(VERSION)') $(if $(PLATFORMS),-platforms '$(PLATFORMS)')

test-packages: check-go ## Install, run, upgrade and remove the packages in a clean Debian root (needs root, debootstrap and systemd-nspawn)
	GO='$(GO)' ./scripts/deploy/release/test-packages

test-image: build ## Test the image's default command through forwarded ports (needs root, ip, socat, umoci, jq, kcat, aws and curl)
	$(GO) -C scripts/deploy/release run . image -binary '$(CURDIR)/bin/flotilla' -out '$(CURDIR)/bin/image.tar'
	./scripts/deploy/release/test-image bin/image.tar

compat-record: check-go ## At a release: make this tree the one that 'make compat' compares with
	$(GO) -C scripts/verify/compat run . -record
	$(GO) test ./cmd/flotilla -run '^TestReleased' -record-release
