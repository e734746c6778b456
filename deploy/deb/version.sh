#!/usr/bin/env bash
# Prints the Debian version of a tag, or of what deploy/version.sh or "git describe" prints.
# usage: deploy/deb/version.sh VERSION
#
# Only a tilde sorts before the end of a version, so v1.0.0-rc.1 becomes 1.0.0~rc.1. Commits after a
# tag sort after it: v1.0.0-3-gabc becomes 1.0.0+3.gabc. Without a tag, it is before all releases.
set -euo pipefail
sed -E '
	s/^v([0-9])/\1/
	s/-([0-9]+)-(g[0-9a-f]+)(-dirty)?$/+\1.\2\3/
	s/-dirty$/+dirty/
	s/^([0-9]+(\.[0-9]+)+)(-|\.?([A-Za-z]))/\1~\4/
	/^[0-9]+\./! s/^/0~/
	s/[^A-Za-z0-9.+~]/./g
' <<<"$1"
