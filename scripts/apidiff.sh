#!/usr/bin/env bash
# Fails if a public Go package has changed incompatibly since the last release, unless the upgrade steps
# of CHANGELOG.md quote that change in backquotes, such as `client.Lease.Token: removed`. The name alone
# does not suffice, because a step may mention it for another reason.
#
# The release is read from the git history. If it is missing, as in a shallow clone, the script says
# so and succeeds. If the variable CI is set, a missing release is an error.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# These are the packages under "Compatibility" in docs/use/guarantees.md.
public='client client/clienttest fence fence/sqlfence httpapi/wire examples/nodes'
release=$(head -n 1 scripts/releases.txt)

work=$(mktemp -d)
trap 'rm -rf -- "$work"' EXIT
if ! git archive -o "$work/old.tar" "$release"; then
  echo "apidiff: NOT CHECKED: cannot read commit $release from the git history. Run git fetch --unshallow." >&2
  [[ -z ${CI:-} ]] || exit 1
  exit 0
fi
mkdir "$work/old"
tar -xf "$work/old.tar" -C "$work/old"

# With -trimpath, the build cache also serves a directory whose name differs in each run.
GOFLAGS="$(go env GOFLAGS) -trimpath -buildvcs=false"
export GOFLAGS

# The version is pinned here and not in go.mod, so that users of the module never download the tool.
GOBIN=$work go install golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f

# breaks DIRECTORY: prints the incompatible changes of a package as lines "package.Name: change".
# apidiff writes a method as (*Items[K]).Claim, which becomes Items.Claim.
breaks() {
  [[ -d $1 ]] || { echo "apidiff: the public package $1 was removed or moved" >&2 && exit 1; }
  (cd "$work/old/$1" && "$work/apidiff" -w "$work/old.api" .) || exit
  (cd "$1" && "$work/apidiff" -incompatible "$work/old.api" .) |
    sed -E -e 's/^- \(\*([^)]*)\)/- \1/' -e 's/^(- [^:[]*)\[[^]]*\]/\1/' -e "s/^- /${1##*/}./"
}

for package in $public; do breaks "$package"; done >"$work/breaks"

# A name of package lease is public only if the client's reference shows it.
shown=$(go -C "$work/old" doc -all ./client | grep -Eo 'lease\.[A-Z][A-Za-z0-9]*' | paste -s -d '|' -)
breaks lease | sed -E -n "/^($shown)[.,:]/p" >>"$work/breaks"

steps=$(sed -n "/^## Changes since $release/,/^## /p" CHANGELOG.md | sed -n '/^### Upgrade steps/,/^##/p')
failed=0
while read -r change; do
  [[ $steps != *\`"$change"\`* ]] || continue
  echo "apidiff: incompatible change since $release: $change"
  failed=1
done <"$work/breaks"
if ((failed)); then
  echo 'Undo these changes, or quote them in an upgrade step, as "Compatibility" in CONTRIBUTING.md describes.'
  exit 1
fi
echo "apidiff: no unexpected change since $release"
