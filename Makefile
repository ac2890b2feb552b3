# `make` or `make help` lists the targets. CONTRIBUTING.md says which tests to run when.

VERSION := $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
PORT = 8200
REPOSITORY =
LAST_RELEASE = $(shell head -n 1 scripts/releases.txt)
SOLUTIONS := examples/exercises/solutions

# Some tools drop the permission to execute when they unpack a ZIP file.
$(shell find scripts docs/clients httpapi -name '*.sh' ! -perm -100 -exec grep -q '^.!/' {} ';' -exec chmod +x {} + 2>/dev/null)

# Go compiles a package again for each set of flags. With this variable, the build, the tests and the
# programs that the tests build all share the compiled packages.
export GOFLAGS := $(strip $(filter-out -trimpath,$(shell GOTOOLCHAIN=local go env GOFLAGS 2>/dev/null)) -trimpath)

# scripts/lint.sh checks the format with the same version.
export GOFUMPT := go run mvdan.cc/gofumpt@v0.12.0

# RACE is the flag for the race detector, which makes the tests several times slower. It is empty for
# `make test`. `make check` sets it if cgo and a C compiler are available; `make check RACE=` turns it off.
check: RACE = $(shell [ "$$(go env CGO_ENABLED)" = 1 ] && command -v "$$(go env CC)" >/dev/null && echo -race)

# `make test` leaves out these packages and the examples, because they are slow or test only the
# project's tools. `make check` tests all packages.
NOT_QUICK = ./bench ./cli/internal/clusterctl ./cli/internal/stopwatch ./client/conformance ./client/internal/... ./grading/... ./scripts/... ./torture/...

# `make test` includes these two packages nevertheless. They patch the source code as text, so any change
# can break them.
PATCHING = $(wildcard ./grading/exercise/plantedbug ./torture/mutants)

# The tests of these packages mostly wait for processes that they have started.
WAITING = ./cli ./docs ./docs/clients ./scripts ./torture ./client/conformance

TARGETS = help build dist playground dist/playground cluster stop status wipe demo lab labs exercise submission bench lint fmt clean \
	test test-all test-packages test-processes test-examples \
	check check-computing check-waiting check-shortened check-seeded check-mutants check-others check-upgrade check-clients check-conformance check-readmes \
	clients solutions apidiff kube-elector sim swarm mutants torture fuzz
.PHONY: $(TARGETS)

# Go's cache does not know what a child process reads, and many tests build the program in one. So only
# `make test` uses cached results. A quick test must itself open the files that it leaves to a child, or
# their directory.
$(filter-out test,$(TARGETS)): export GOFLAGS += -count=1

help: ## list these targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-13s %s\n", $$1, $$2 }' Makefile

# The linker flag sets the version, so Go does not need to query git. That query would fail in a
# directory that belongs to another user, such as a mounted volume.
build: ## build bin/leasehold
	go build -trimpath -buildvcs=false -ldflags '-X leasehold/cli.released=$(VERSION)' -o bin/leasehold .

dist: ## build archives, images and .deb files in dist/ (minutes)
	go run ./scripts/dist $(VERSION)

cluster: build ## start a local cluster (NODES=3 or 5; SLOW=1 or 0)
	scripts/cluster.sh $(strip start $(NODES) $(if $(SLOW),$(if $(filter 0 no off false,$(SLOW)),--no-slow,--slow)))

# Make passes a SIGTERM only to its own child, so neither `go run` nor a shell may start the web server.
playground: ## build dist/playground, and serve it on loopback (PORT=8200)
	@go build -buildvcs=false -o bin/playground ./playground
	@exec bin/playground -port '$(PORT)' -repository '$(REPOSITORY)'

dist/playground:
	@go run ./playground -repository '$(REPOSITORY)'

status: ## show the nodes of the local cluster, and any partition
	@scripts/cluster.sh status

stop: ## stop the local cluster (more: scripts/cluster.sh help)
	scripts/cluster.sh stop

wipe: stop ## stop the local cluster and delete its data
	scripts/cluster.sh wipe

demo: build ## show the main ideas on three real nodes, step by step
	scripts/demo.sh

# `make lab 3` means `make lab N=3`. To make, the number is another target, which does nothing.
ifneq ($(filter lab exercise,$(MAKECMDGOALS)),)
NUMBER := $(filter $(addsuffix %,0 1 2 3 4 5 6 7 8 9),$(MAKECMDGOALS))
N ?= $(NUMBER)
.PHONY: $(NUMBER)
$(NUMBER):
	@:
endif

# Without this check, `make wipe n2`, `make wipe N=2` and `make wipe help` would delete all nodes. Other
# variables are allowed, because they may be meant for the environment, or come from a calling Makefile.
UNKNOWN := $(filter-out $(TARGETS) $(NUMBER) timed-%,$(MAKECMDGOALS)) $(filter help,$(MAKECMDGOALS))
ifeq ($(filter-out stop wipe,$(MAKECMDGOALS)),)
# MAKEOVERRIDES includes the N and ARGS of a calling Makefile. A sub-make therefore looks for those two on its
# own command line, which belongs to the parent of the shell.
OWN_WORDS := $(if $(filter-out 0,$(MAKELEVEL)),$(shell { tr '\0' ' ' </proc/$$PPID/cmdline || ps -ww -o args= -p $$PPID; } 2>/dev/null))
UNKNOWN += $(filter N=% ARGS=%,$(or $(OWN_WORDS),$(MAKEOVERRIDES))) $(filter NODE=% %=n1 %=n2 %=n3 %=n4 %=n5,$(MAKEOVERRIDES))
endif
ifneq ($(and $(filter wipe,$(MAKECMDGOALS)),$(strip $(UNKNOWN))),)
$(error nothing was deleted, because wipe always deletes all nodes and does not understand "$(strip $(UNKNOWN))")
endif

lab: build ## list the labs, or run one of them (N=3)
	@scripts/lab.sh $(N) $(ARGS)

labs: build ## run all short labs, with and without their safety mechanisms
	@scripts/lab.sh all $(ARGS)

exercise: build ## list the exercises, or check yours (N=1 IN=python HINT=1)
	@bin/leasehold exercise $(if $(IN),--in '$(IN)') $(if $(STAGE),--stage '$(STAGE)') $(if $(SEED),--seed '$(SEED)') $(if $(filter-out 0,$(HINT)),--hint) $(ARGS) $(N)

# NAME must be on the command line, because WSL sets it to the name of the machine.
submission: ## pack your results and solutions to hand them in (NAME=s123)
	@scripts/submission.sh $(if $(filter command,$(origin NAME)),"$$NAME")

bench: build ## benchmark a local cluster of three nodes (90 seconds)
	scripts/bench.sh

test: ## run the quick tests (about 3 minutes)
	@echo 'Running the quick tests. The first run takes about 3 minutes on two cores.'
	@if scripts/tests.sh except '$(NOT_QUICK)' -short -vet=off $(RACE) -timeout 20m $(PATCHING); \
	then echo "PASS: the quick tests passed. 'make check' runs all tests."; \
	else code=$$?; echo 'FAIL: the quick tests failed. The details are above.'; exit $$code; fi

# This target tests every package in short mode.
test-all:
	@$(MAKE) --no-print-directory -k test-packages test-processes test-examples

# By default, the race detector makes every process sleep for a second before it exits.
test test-packages test-processes test-examples: export GORACE += atexit_sleep_ms=0

# Collecting garbage less often saves a quarter of the work and costs a few hundred MB.
test test-packages check-shortened: export GOGC ?= 800

# Without a seed, the property tests would try other cases in each run.
test test-packages check-shortened check-others: export RAPID_SEED ?= 1

# With the race detector, package cluster can take more than 20 minutes on two busy cores.
test-packages:
	scripts/tests.sh except '$(WAITING)' -short $(RACE) -timeout 40m

# The race detector makes starting a process expensive, so more than four tests in parallel would
# starve their nodes.
test-processes:
	go test -short $(if $(RACE),$(RACE) -parallel 4) -timeout 20m $(WAITING)

test-examples:
	go -C examples test -short $(RACE) -p 3 -timeout 20m ./...
	@ls /usr/lib/postgresql/*/bin/postgres >/dev/null 2>&1 || command -v postgres >/dev/null || \
	echo 'PostgreSQL is not installed, so fence/sqlfence was tested only with SQLite.'

check: build ## run all tests in full, and the compatibility checks
	@$(MAKE) --no-print-directory -k RACE=$(RACE) check-computing check-waiting

# The first group keeps the processors busy, and the second mostly waits in real time.
check-computing: $(addprefix timed-,check-shortened test-packages check-seeded check-mutants apidiff kube-elector)
check-waiting: $(addprefix timed-,solutions check-conformance check-clients check-readmes check-upgrade \
	test-examples test-processes check-others)

# timed-TARGET makes TARGET and prints how long that took.
timed-%:
	@begun=$$(date +%s); $(MAKE) --no-print-directory $*; code=$$?; \
	echo "---- make $* took $$(($$(date +%s) - begun)) s"; exit $$code

# These options of grep select the tests of the WAITING packages from a list of scripts/tests.sh. Those
# tests have deadlines in real time, so they must not run in the first group, which has a low priority in CI.
WAITING_TESTS = $(foreach package,$(WAITING),-e ' $(package)/[^/]*$$')
timed-check-shortened: export WITHOUT_WAITING = 1

# The race detector would make all these tests too slow, so it runs only the tests of concurrent code
# that short mode hardly exercises.
check-shortened:
	scripts/tests.sh shortened | grep -Ev '^Test(Mutants_AreCaught|Search|Sim) ' $(if $(WITHOUT_WAITING),| grep -v $(WAITING_TESTS)) | scripts/tests.sh only -timeout 20m
	$(if $(RACE),scripts/tests.sh nonempty go test $(RACE) -timeout 20m ./cluster ./httpapi -run '^Test(Lives|Overload|CatchUp)_|NoticesDisconnect')

# The search and the simulation are seeded here, so that a failure can be repeated exactly.
check-seeded:
	scripts/tests.sh nonempty go run ./internal/replay/gotest ./torture/internal/swarm ./torture/sim -run '^Test(Search|Sim)$$' -timeout 20m

check-mutants:
	scripts/tests.sh nonempty go test -timeout 20m ./torture/mutants -run AreCaught

# For the browser tests, -v shows which of them were skipped.
check-others:
	scripts/tests.sh shortened | grep $(WAITING_TESTS) | scripts/tests.sh only -timeout 20m
	go -C examples test -timeout 20m ./batch-sync
	go test -timeout 20m ./httpapi -tls
	go -C bench/peers test .
	scripts/web.sh test
	go -C web/browser test -timeout 45m -v .

check-upgrade:
	scripts/tests.sh nonempty go test -timeout 30m -run TestUpgrade ./torture -upgrade

check-clients: build
	scripts/client-python.sh test
	scripts/client-typescript.sh test

# The programs in the READMEs of the last release must work with the current packages.
check-readmes: build
	scripts/client-python.sh readme $(LAST_RELEASE)
	scripts/client-typescript.sh readme $(LAST_RELEASE)

check-conformance:
	scripts/clients.sh

clients: check-clients ## test the Python and TypeScript clients, and run conformance
	scripts/clients.sh

# An instructor may have deleted the solutions.
solutions: build ## test the exercises with right and wrong solutions (minutes)
ifeq ($(wildcard $(SOLUTIONS)),)
	@echo 'NOT CHECKED: the exercises, because $(SOLUTIONS) is missing.' && [ -z "$$CI" ]
else
	go -C $(SOLUTIONS) test -parallel 3 -timeout 2h . $(ARGS)
endif

apidiff: ## check the public Go packages against the last release
	scripts/apidiff.sh

kube-elector: ## compile examples/kube-elector (minutes the first time)
	go -C examples/kube-elector build -buildvcs=false -o /dev/null .

sim: SEEDS ?= 100
sim: ## simulate clusters under faults (SEEDS=100, slow)
	@scripts/tests.sh nonempty scripts/sim.sh $(SEEDS)

swarm: SEEDS ?= 2000
swarm: ## search for safety and liveness bugs in Raft (SEEDS=2000)
	scripts/tests.sh nonempty go run ./internal/replay/gotest ./torture/internal/swarm -run 'TestSearch$$' -v -timeout 0 -seeds $(SEEDS) -workers 2 -keep-going $(ARGS)

mutants: ## check that the tests catch deliberate bugs (30 minutes)
	@echo 'Building and simulating each mutant in turn. This takes about 30 minutes.'
	bash -o pipefail -c "scripts/tests.sh nonempty go test ./torture/mutants -run AreCaught -hunt all -timeout 2h -v | grep --line-buffered -v '^=== RUN'"

torture: build ## run every fault set on 3 and 5 real nodes (27 minutes)
	scripts/torture.sh

fuzz: ## fuzz the code that parses input (FUZZTIME=30m per target)
	scripts/fuzz.sh $(FUZZTIME)

lint: ## check formatting, common mistakes and project rules
	@scripts/lint.sh

fmt: ## format the Go code
	$(GOFUMPT) -w .

clean: ## delete bin/ and dist/, but keep the data of clusters
	rm -rf bin dist
