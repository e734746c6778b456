#!/usr/bin/env bash
# Copies the README into a directory, with all that it links to, directly or through other pages.
# usage: deploy/manual.sh DIRECTORY
#
# A test also runs this script on macOS, so it must not need GNU tools or bash 4.
set -euo pipefail
mkdir -p "$1"
out=$(CDPATH= cd "$1" && pwd)
cd "$(dirname "${BASH_SOURCE[0]}")/.."

seen=' '
files=() queue=(README.md LICENSE)
while ((${#queue[@]})); do
	found=$(git ls-files --error-unmatch -- "${queue[@]}") # a directory stands for its files
	links=()
	for file in $found; do
		[[ $seen != *" $file "* ]] || continue
		seen+="$file " files+=("$file")
		[[ $file == *.md ]] || continue
		for link in $(grep -oE '\]\([^):# ]+[)#]' "$file" | sed 's/^..//; s/.$//'); do
			links+=("${file%"${file##*/}"}$link")
		done
	done
	queue=(${links[@]+"${links[@]}"}) # bash 3 takes an empty array for an unset one
done
tar -cf - "${files[@]}" | tar -xf - --no-same-owner --no-same-permissions -C "$out"
