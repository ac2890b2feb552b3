#!/usr/bin/env bash
# Checks the TypeScript client with Node.js. If npm is missing, the check is skipped, except in CI.
#
#   scripts/client-typescript.sh lint           run tsc, eslint, Prettier and publint
#   scripts/client-typescript.sh test           run the tests; they use $LEASEHOLD_BIN or bin/leasehold
#   scripts/client-typescript.sh readme REV     run and type-check the programs in the README of the commit REV
#   scripts/client-typescript.sh install DIR    install the npm archive in DIR/typescript, and write
#                                               the conformance driver DIR/drivers/typescript
set -euo pipefail
shopt -s failglob # node succeeds if a pattern matches no test file
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)

if [[ ! ("$#:${1:-}" =~ ^(1:lint|1:test|2:readme|2:install)$) ]]; then
  echo 'usage: scripts/client-typescript.sh lint | test | readme REV | install DIR' >&2
  exit 2
fi

if ! command -v npm >/dev/null; then
  echo 'client-typescript.sh: npm is not installed, so the TypeScript client is not checked' >&2
  [[ ! ${CI:-} ]]
  exit
fi

# Relative paths are resolved before the script changes its directory.
LEASEHOLD_BIN=${LEASEHOLD_BIN:-$root/bin/leasehold}
[[ $LEASEHOLD_BIN == /* ]] || LEASEHOLD_BIN=$PWD/$LEASEHOLD_BIN
if [[ $1 == install ]]; then
  mkdir -p -- "$2/typescript" "$2/drivers"
  dir=$(cd -- "$2" && pwd)
fi
cd "$root/client/typescript"

# npm writes node_modules/.package-lock.json at the end of an installation.
[[ node_modules/.package-lock.json -nt package-lock.json ]] || npm ci --prefer-offline --ignore-scripts
PATH=$PWD/node_modules/.bin:$PATH

# compile also removes the output of source files that no longer exist.
compile() { rm -rf build && tsc -p tsconfig.json; }

case $1 in
lint)
  failed=0
  tsc -p tsconfig.json --noEmit || failed=1
  eslint --max-warnings 0 . || failed=1
  prettier --log-level warn --check ./*.js ./*.json src test driver || failed=1
  { node build.js && publint --strict --level warning; } || failed=1
  exit "$failed"
  ;;
test | readme)
  if [[ ! -x $LEASEHOLD_BIN ]]; then
    echo "client-typescript.sh: $LEASEHOLD_BIN does not exist; run make build" >&2
    exit 1
  fi
  compile
  unset LEASEHOLD_SERVER LEASEHOLD_CLUSTER_ID LEASEHOLD_BASE_PORT LEASEHOLD_KEY LEASEHOLD_CA
  tests=(build/test/*.test.js)
  if [[ $1 == readme ]]; then
    LEASEHOLD_README=$(mktemp)
    export LEASEHOLD_README
    trap 'rm -f -- "$LEASEHOLD_README"' EXIT
    git show "$2:./README.md" >"$LEASEHOLD_README"
    tests=(build/test/package.test.js)
  fi
  LEASEHOLD_BIN=$LEASEHOLD_BIN node --test --test-reporter spec "${tests[@]}"
  ;;
install)
  compile
  archive=$(npm pack --silent --pack-destination "$dir/typescript")
  cp build/driver/driver.js "$dir/typescript/driver.mjs"
  cd "$dir/typescript"
  rm -rf node_modules package-lock.json
  echo '{ "private": true }' >package.json
  npm install --silent --offline --no-audit --no-fund "./$archive"
  printf '#!/usr/bin/env bash\nexec node %q "$@"\n' "$PWD/driver.mjs" >"$dir/drivers/typescript"
  chmod +x "$dir/drivers/typescript"
  ;;
esac
