#!/usr/bin/env bash
# Checks and installs the Python client, without using the network. PYTHON names the interpreter
# (default python3). If it lacks the tools, lint and test are skipped, except in CI.
#
#   scripts/client-python.sh lint          run ruff and mypy
#   scripts/client-python.sh test          run the tests, with bin/leasehold or LEASEHOLD_BIN as the server
#   scripts/client-python.sh readme REV    run and type-check the programs in the README of the commit REV
#   scripts/client-python.sh install DIR   install the wheel in DIR, and write the conformance drivers
#                                          DIR/drivers/python and DIR/drivers/python-asyncio
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
package=$root/client/python
export PYTHONDONTWRITEBYTECODE=1

case "${1:-} $#" in
'lint 1') modules=(h11 ruff mypy) ;;
'test 1' | 'readme 2') modules=(h11 pytest pip hatchling mypy) ;;
'install 2') modules=(h11 build pip hatchling) ;;
*)
  echo 'usage: scripts/client-python.sh lint | test | readme REV | install DIR' >&2
  exit 2
  ;;
esac

absolute() { if [[ $1 == /* ]]; then echo "$1"; else echo "$PWD/$1"; fi; }

has_tools='import sys, importlib.util as u; sys.exit(sys.version_info < (3, 11) or not all(map(u.find_spec, sys.argv[1:])))'
if ! python=$(command -v "${PYTHON:-python3}") || ! "$python" -c "$has_tools" "${modules[@]}"; then
  echo "client-python.sh: ${PYTHON:-python3} is not Python 3.11 or later with ${modules[*]}, so the Python client is not checked" >&2
  [[ ! ${CI:-} ]]
  exit
fi
python=$(absolute "$python")

# write_driver NAME FILE
write_driver() {
  cp "$package/drivers/$2" "$dir/python/"
  printf '#!/usr/bin/env bash\nexec %q %q\n' "$dir/python/venv/bin/python" "$dir/python/$2" >"$dir/drivers/$1"
  chmod +x "$dir/drivers/$1"
}

case $1 in
lint)
  cd "$package"
  failed=0
  "$python" -m ruff check --no-cache . || failed=1
  "$python" -m ruff format --no-cache --check . || failed=1
  "$python" -m mypy --strict --cache-dir /dev/null || failed=1
  exit "$failed"
  ;;
test | readme)
  LEASEHOLD_BIN=$(absolute "${LEASEHOLD_BIN:-$root/bin/leasehold}")
  export LEASEHOLD_BIN
  cd "$package"
  tests=''
  if [[ $1 == readme ]]; then
    LEASEHOLD_README=$(mktemp)
    export LEASEHOLD_README
    trap 'rm -f -- "$LEASEHOLD_README"' EXIT
    git show "$2:./README.md" >"$LEASEHOLD_README"
    tests=readme
  fi
  "$python" -m pytest -q -p no:cacheprovider -k "$tests"
  ;;
install)
  dir=$(absolute "${2:?DIR must not be empty}")
  mkdir -p "$dir/python" "$dir/drivers"
  rm -f "$dir"/python/leasehold_client-*.whl
  "$python" -m build --no-isolation --wheel --outdir "$dir/python" "$package" >/dev/null
  "$python" -m venv --clear --system-site-packages --without-pip "$dir/python/venv"
  # If PYTHON is itself in a virtual environment, its packages are not system packages.
  "$python" -c 'import h11; print(h11.__path__[0] + "/..")' \
    >"$("$dir/python/venv/bin/python" -c 'import sysconfig; print(sysconfig.get_path("purelib"))')/dependencies.pth"
  "$python" -m pip --python "$dir/python/venv/bin/python" install --quiet --no-index --no-deps --ignore-installed \
    --disable-pip-version-check "$dir"/python/leasehold_client-*.whl
  write_driver python sync_driver.py
  write_driver python-asyncio asyncio_driver.py
  ;;
esac
