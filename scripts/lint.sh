#!/usr/bin/env bash
# Runs every linter, even after one has failed. Start it with `make lint`, because the Makefile sets
# GOFUMPT. Linters that cannot be built with Go are skipped if they are not installed, except in CI.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1

read -ra gofumpt <<<"${GOFUMPT:?run this script with make lint}"
staticcheck=(go run honnef.co/go/tools/cmd/staticcheck@v0.8.2)

# check TITLE DIRECTORY COMMAND...
failed=0
check() {
  echo "lint: $1"
  (cd "$2" && "${@:3}") || failed=1
}

echo 'lint: gofumpt'
unformatted=$("${gofumpt[@]}" -l .) || failed=1
if [[ $unformatted ]]; then
  printf 'These files are not formatted. Run: make fmt\n%s\n' "$unformatted"
  failed=1
fi

for module in . examples web/browser bench/peers; do
  check "vet in $module" "$module" go vet ./...
  check "staticcheck in $module" "$module" "${staticcheck[@]}" ./...
done

# A solution consists only of the files that a student changes, so it is checked on top of a copy of
# its skeleton. An instructor may have deleted the solutions.
solutions=examples/exercises/solutions
assembled=$(mktemp -d)
trap 'rm -rf -- "$assembled"' EXIT
shopt -s nullglob
for solution in "$solutions"/[1-3]-*/go "$solutions"/[1-3]-*/python; do
  name=${solution#"$solutions"/}
  mkdir -p "$assembled/$name"
  cp -R "examples/exercises/$name/." "$assembled/$name" && cp -R "$solution/." "$assembled/$name"
done
for solution in "$assembled"/*/go; do
  check "vet in the solution ${solution#"$assembled"/}" . go vet "$solution"/*.go
  check "staticcheck in the solution ${solution#"$assembled"/}" . "${staticcheck[@]}" "$solution"/*.go
done
if [[ -d $solutions ]]; then
  check "vet in $solutions" "$solutions" go vet .
  check "staticcheck in $solutions" "$solutions" "${staticcheck[@]}" .
fi

# Some tests do not compile for Windows, so an overlay hides the tests from vet on the other systems.
tests=$(find . -name node_modules -prune -o -name '*_test.go' -print | sed 's/.*/"&":""/' | paste -s -d , -)
echo "{\"Replace\":{$tests}}" >"$assembled/overlay.json"
for system in darwin/arm64 windows/amd64; do
  check "vet for $system" . env GOOS="${system%/*}" GOARCH="${system#*/}" go vet -overlay "$assembled/overlay.json" ./...
done

check 'vet for the playground' . env GOOS=js GOARCH=wasm go vet -overlay "$assembled/overlay.json" ./playground/... ./web ./cli ./cluster ./cluster/disk ./httpapi/...

check 'imports and calls' . go run ./scripts/lint

if command -v shellcheck >/dev/null; then
  check shellcheck . shellcheck -x scripts/*.sh scripts/labs/*.sh docs/clients/*.sh .ci/run
else
  echo 'lint: shellcheck is not installed, so the shell scripts are not checked'
  [[ ! ${CI:-} ]] || failed=1
fi

check actionlint . go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12 .github/workflows/*.yml

interpreter=${PYTHON:-python3}
if "$interpreter" -c 'import mypy, ruff' 2>/dev/null; then
  check ruff . "$interpreter" -m ruff check --no-cache scripts/memory.py
  check mypy . "$interpreter" -m mypy --strict --cache-dir /dev/null scripts/memory.py
  # Each exercise has a module named main, so mypy must check them separately.
  for program in examples/exercises/[1-3]-*/python "$assembled"/*/python; do
    check "ruff in ${program#"$assembled"/}" "$program" "$interpreter" -m ruff check --no-cache --target-version py39 .
    check "mypy in ${program#"$assembled"/}" "$program" "$interpreter" -m mypy --strict --cache-dir "$assembled/cache" .
  done
else
  echo 'lint: ruff or mypy is not installed, so the Python code is not checked'
  [[ ! ${CI:-} ]] || failed=1
fi

check 'tsc and eslint' . scripts/web.sh lint
check 'the Python client' . scripts/client-python.sh lint
check 'the TypeScript client' . scripts/client-typescript.sh lint

exit "$failed"
