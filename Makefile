# `make` or `make help` lists what can be done.

VERSION := $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
NODES ?= 3
SEEDS ?= 2000
GOFUMPT := go run mvdan.cc/gofumpt@v0.12.0
STATICCHECK := go run honnef.co/go/tools/cmd/staticcheck@v0.8.2
TYPED_PYTHON := scripts/memory.py
# The race detector needs cgo with a C compiler. Where there is none, the tests
# still run, without it.
RACE = $(shell [ "$$(go env CGO_ENABLED)" = 1 ] && command -v "$$(go env CC)" >/dev/null && echo -race)

.PHONY: help build dist test check apidiff sim swarm fuzz mutants cluster stop demo lab labs bench torture lint fmt clean \
	test-packages test-processes test-examples check-shortened check-others

help: ## list these commands
	@awk -F ':.*## ' '/^[a-z]+:.*## / { printf "make %-9s %s\n", $$1, $$2 }' Makefile

# -buildvcs=false: the version is passed on the next line, and Go refuses to ask
# git itself in a folder that belongs to another user (a mounted one, for example).
build: ## build bin/leasehold
	go build -trimpath -buildvcs=false -ldflags '-X leasehold/cli.released=$(VERSION)' -o bin/leasehold .

dist: ## build archives, images and Debian packages in dist/; a few minutes the first time
	go run ./scripts/dist $(VERSION)

test: ## run all tests, most with the race detector if there is a C compiler; those that can be short are
	@$(MAKE) --no-print-directory -k -j 2 test-packages test-processes test-examples
	@ls /usr/lib/postgresql/*/bin/postgres >/dev/null 2>&1 || command -v postgres >/dev/null || \
	echo 'PostgreSQL is not installed: fence/sqlfence was tested with SQLite alone'

# The tests of these packages, and those of the examples, wait for processes that they start.
# Meanwhile the others, which compute, have the processors. So there are two at a time.
WAITING = ./cli ./scripts ./torture

# With the race detector each process would sleep for a second before it ends.
test-packages test-examples check-others: export GORACE += atexit_sleep_ms=0

# Collecting garbage less often takes a quarter off their work, for some hundred MB.
test-packages check-shortened: export GOGC ?= 800

test-packages:
	go test -short $(RACE) -timeout 20m $$(go list -e ./... | grep -vxF "$$(go list $(WAITING) ./torture/sim)")

# Real processes and the simulation take several times as long with the race detector; make check
# has it for them.
test-processes:
	go test -short -timeout 20m $(WAITING) ./torture/sim

test-examples:
	go -C examples test -short $(RACE) -timeout 20m ./...

# The tests that are shorter with -short, and their packages.
SHORTENED = grep -rE --include='*_test.go' --exclude-dir=examples '^func Test|testing[.]Short|rapid[.]Check' . | \
	awk -F: '$$2 ~ /^func Test/ { name = substr($$2, 6, index($$2, "(") - 6); next } name { print name, $$1; name = "" }'

check: ## run the tests that make test shortens as long as they are: more seeds, mutants, torture; processes and the simulation with the race detector; httpapi under TLS; the page in Chromium
	@$(MAKE) --no-print-directory -k -j 2 check-shortened check-others apidiff
	go test -count=1 -run TestUpgrade ./torture -upgrade

apidiff: ## check that the Go API of the released commits still works
	scripts/apidiff.sh

check-shortened:
	go test -timeout 20m -run "^($$($(SHORTENED) | cut -d ' ' -f 1 | paste -s -d '|' -))$$" \
	$$($(SHORTENED) | cut -d ' ' -f 2 | xargs -n 1 dirname | sort -u)
	go test -short $(RACE) -timeout 20m ./torture/sim

# With the race detector a process is costly to start. More tests at once would starve their nodes.
check-others:
	go test -short $(RACE) -parallel 4 -timeout 20m ./cli ./torture
	go -C examples test -timeout 20m ./batch-sync
	go test -timeout 20m ./httpapi -tls
	go -C bench/peers test .
	go -C web/browser test -count=1 -timeout 10m -v . # -v tells what was left out

# Two processes, each on one processor: a bubble gets no faster by a second one. To
# collect garbage less often makes them a quarter faster, for about 1 GB each.
sim: ## simulate clusters of 3 and 5 nodes under faults, SEEDS=2000; tells how long it will take
	@echo '$(SEEDS) seeds, two at a time: about '$$(( ($(SEEDS) + 11) / 12 ))' minutes on two cores; a better guess follows after some of them'
	go test -c -o bin/sim.test ./torture/sim
	@half=$$(( ($(SEEDS) + 1) / 2 )); \
	run() { (cd torture/sim && GOMAXPROCS=1 GOGC=800 ../../bin/sim.test -test.run 'TestSim$$' -test.v -test.timeout 0 -seed "$$1" -seeds $$half); }; \
	run 1 & first=$$!; failed=0; run $$((half + 1)) || failed=1; wait $$first || failed=1; exit $$failed

swarm: ## search many small clusters for violations of Raft's invariants and of liveness, SEEDS=2000
	go test ./torture/internal/swarm -run 'TestSearch$$' -v -count 1 -timeout 0 -seeds $(SEEDS) -workers 2 -keep-going $(ARGS)

cluster: build ## start a cluster on this machine (NODES=3 or 5), see scripts/cluster.sh help
	scripts/cluster.sh start $(NODES)

stop: ## stop that cluster
	scripts/cluster.sh stop

demo: build ## show the main ideas on three real processes, in a few seconds
	scripts/demo.sh

lab: build ## run a lab, an experiment that checks itself: N=3; without N, list them
	@scripts/lab.sh $(N) $(ARGS)

labs: build ## run all short labs without questions, with protection and without
	@scripts/lab.sh all

bench: build ## measure a cluster of three on this machine, a minute and a half
	scripts/bench.sh

fuzz: ## feed all that reads input from outside with noise, FUZZTIME=30m for each
	scripts/fuzz.sh $(FUZZTIME)

mutants: ## look for all mutants with the simulation; about half an hour
	@echo 'all mutants are built and simulated, one after the other: about half an hour'
	go test ./torture/mutants -run AreCaught -hunt all -timeout 2h -v | grep --line-buffered -v '^=== RUN'

torture: build ## torture clusters of 3 and of 5 with each fault set; takes 27 minutes, see scripts/torture.sh
	scripts/torture.sh

lint: ## check format, mistakes, import arrows and forbidden calls
	@failed=0; \
	check() { echo "lint: $$1"; shift; "$$@" || failed=1; }; \
	unformatted() { files=$$($(GOFUMPT) -l .) || return 1; [ -z "$$files" ] || { echo "run make fmt, for:"; echo "$$files"; return 1; }; }; \
	check gofumpt unformatted; \
	check vet go vet ./...; \
	check staticcheck $(STATICCHECK) ./...; \
	check 'vet, examples' go -C examples vet ./...; \
	check 'staticcheck, examples' $(patsubst go,go -C examples,$(STATICCHECK)) ./...; \
	check 'vet, browser' go -C web/browser vet ./...; \
	check 'staticcheck, browser' $(patsubst go,go -C web/browser,$(STATICCHECK)) ./...; \
	check 'vet, peers' go -C bench/peers vet ./...; \
	check 'staticcheck, peers' $(patsubst go,go -C bench/peers,$(STATICCHECK)) ./...; \
	check 'arrows and calls' go run ./scripts/lint; \
	if command -v shellcheck >/dev/null; then check shellcheck shellcheck -x scripts/*.sh scripts/labs/*.sh docs/clients/*.sh .ci/run; \
	else echo 'lint: shellcheck is not installed, the scripts are not checked'; fi; \
	if command -v ruff >/dev/null && command -v mypy >/dev/null; then \
	check ruff ruff check --no-cache $(TYPED_PYTHON); check mypy mypy --strict --cache-dir /dev/null $(TYPED_PYTHON); \
	else echo 'lint: ruff or mypy is not installed, the Python code is not checked'; fi; \
	exit $$failed

fmt: ## format the Go code
	$(GOFUMPT) -w .

clean: ## delete what was built; leaves the data of clusters alone
	rm -rf bin dist
