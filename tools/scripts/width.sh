#!/usr/bin/env bash
# Fails if a new or changed line of Go is wider than 120 columns. A tab counts as one.
#
# A line is old if any Go file of the base commit has the same words. So a line may move to another
# file, and may be indented or aligned anew.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
export LC_ALL=C
limit=120

# Without this commit, the base is the first one that has this script. In a shallow clone, that is
# the oldest commit.
base=0a2e3e1f282edb85a4d22e155b2539d7623579bb
if ! git cat-file -e "$base^{commit}" 2>/dev/null; then
	base=$(git log --format=%H --diff-filter=A -- tools/scripts/width.sh | tail -n 1)
fi

# lines ARGUMENT... prints the lines of all Go files, as git grep does with these arguments.
lines() {
	git grep --no-color --no-column -e '' "$@" -- '*.go'
}

{
	lines -h --no-line-number "${base:-HEAD}" | sed 's/^/old:0:/'
	lines -n --untracked
} | awk -F : -v limit=$limit '
	{
		text = substr($0, length($1 $2) + 3)
		words = text
		gsub(/[ \t]+/, "", words)
	}
	$1 == "old" {
		old[words]
		next
	}
	!(words in old) {
		gsub(/[\200-\277]/, "", text) # count characters of UTF-8, not bytes
		if (length(text) > limit) {
			printf "%s:%d: the line has %d columns, want at most %d\n", $1, $2, length(text), limit
			failed = 1
		}
	}
	END { exit failed }
'
