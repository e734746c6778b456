#!/usr/bin/env bash
# Copies the README into a directory, with all that it links to, directly or through other pages.
# usage: deploy/manual.sh DIRECTORY
set -euo pipefail
out=$(realpath -m "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/.."

declare -A seen
files=() queue=(README.md LICENSE)
while ((${#queue[@]})); do
	found=$(git ls-files --error-unmatch -- "${queue[@]}") # a directory stands for its files
	links=()
	for file in $found; do
		[[ -z ${seen[$file]-} ]] || continue
		seen[$file]=1 files+=("$file")
		[[ $file == *.md ]] || continue
		for link in $(grep -oE '\]\([^):# ]+[)#]' "$file" | sed 's/^..//; s/.$//'); do
			links+=("${file%"${file##*/}"}$link")
		done
	done
	queue=("${links[@]}")
done
mkdir -p "$out"
tar -c "${files[@]}" | tar -x --no-same-owner --no-same-permissions -C "$out"
