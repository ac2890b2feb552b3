#!/usr/bin/env bash
# Checks the web UI and the playground with Node.js. If npm is missing, the check is skipped, except in CI.
# Building the UI needs no Node.js, because it consists of plain ES modules that `go build` embeds.
#
#   scripts/web.sh install    install the tools of web/package.json, unless they are up to date
#   scripts/web.sh lint       check the JSDoc types with tsc, and run eslint, which forbids innerHTML
#   scripts/web.sh test       run the unit tests in web/test and playground/test
set -euo pipefail
shopt -s failglob # node succeeds if a pattern matches no test file
cd "$(dirname "${BASH_SOURCE[0]}")/../web"

if [[ ! ${1:-} =~ ^(install|lint|test)$ || $# != 1 ]]; then
  echo 'usage: scripts/web.sh install | lint | test' >&2
  exit 2
fi

if ! command -v npm >/dev/null; then
  echo 'web.sh: npm is not installed, so the JavaScript of the web UI is not checked' >&2
  [[ ! ${CI:-} ]]
  exit
fi

# npm writes node_modules/.package-lock.json at the end of an installation.
install_tools() { [[ node_modules/.package-lock.json -nt package-lock.json ]] || npm ci --prefer-offline; }

case $1 in
install) install_tools ;;
lint)
  install_tools
  failed=0
  node_modules/.bin/tsc -p . || failed=1
  # eslint ignores files outside its working directory.
  (cd .. && web/node_modules/.bin/eslint --config web/eslint.config.mjs --max-warnings 0 web playground) || failed=1
  exit "$failed"
  ;;
test) node --test test/*.test.mjs ../playground/test/*.test.mjs ;;
esac
