#!/usr/bin/env bash
# Prints the version of this tree, such as 1.2.0 or 1.2.0-dev+20260131150405.g12ab34cd.
# usage: deploy/version.sh
#
# In a clone, the time and the hash of the commit follow, unless the tree is an unchanged release. The
# time makes Debian sort the packages of one version by age. versionOf in the program's kit has the same rule.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
version=$(sed -n 's/^const Version = "\(.*\)"$/\1/p' internal/source/source.go)
if [[ -e .git ]] && commit=$(TZ=UTC git log -1 --no-show-signature --date=format-local:%Y%m%d%H%M%S --format=%cd.g%H 2>/dev/null); then
	dirty=
	[[ -z $(git status --porcelain) ]] || dirty=.dirty
	[[ $version != *-dev && -z $dirty ]] || version+=+${commit:0:24}$dirty
fi
echo "${version:?is missing in internal/source/source.go}"
