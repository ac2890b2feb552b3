# Looks for bugs that the fixed tests of .ci/run cannot find. Each failure prints the command that repeats it.
# On a machine with two cores, each job takes at most half of its time limit.
name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      # The compatibility checks build the releases from the git history.
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: actions/setup-go@v6
        with: {go-version: '1.27', check-latest: true}
      - uses: mamba-org/setup-micromamba@v3
      # The script takes about an hour. It installs packages, so it needs root.
      - run: sudo --preserve-env=CI env "PATH=$PATH" .ci/run --full

  search:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version: '1.27', check-latest: true}
      # Each date has 10,000 seeds of its own. A seed repeats only with the same version of Go.
      - name: Choose the first seed
        run: go version && echo "SEED=$(date -u +%Y%m%d)0000" | tee -a "$GITHUB_ENV"
      # A seed takes 0.75 s of processor time, and two run in parallel: about 30 minutes.
      - run: make swarm SEEDS=4000 ARGS="-seed $SEED"
      # A seed takes 75 s of processor time, and the seeds run one after another: about 50 minutes.
      - if: ${{ !cancelled() }}
        run: scripts/tests.sh nonempty go run ./internal/replay/gotest ./torture/sim -run 'TestSim$' -v -timeout 0 -seed "$SEED" -seeds 40

  repeat:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version: '1.27', check-latest: true}
      # A repetition takes about 3 minutes: about 2 hours.
      - run: scripts/tests.sh repeat 40

  # The other jobs use the oldest supported versions, but a newcomer installs the newest.
  newest:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version: stable, check-latest: true}
      - uses: actions/setup-python@v6
        with: {python-version: '3.x', check-latest: true}
      - uses: actions/setup-node@v6
        with: {node-version: latest, check-latest: true}
      - run: make test
      # GitHub sets the variable CI, so these tests also fail if Go does not fit the seeded runtime.
      - name: Check that replay is exact
        if: ${{ !cancelled() }}
        run: scripts/tests.sh nonempty go test -trimpath -count=1 -timeout 30m ./torture/internal/swarm ./torture/sim -run '^TestSeededRuns_'
      - name: Test the Python and TypeScript clients
        if: ${{ !cancelled() }}
        run: |
          python3 -m pip install eventlet gevent h11 hatchling mypy pytest
          make check-clients
