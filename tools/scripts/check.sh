#!/usr/bin/env bash
# Lints all Python and TypeScript files and JavaScript modules, and checks the types of those that are
# not tests. It leaves out the files in unchecked.txt, and the copy of Preact in api/ui/lib.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
here=tools/scripts

# files PATTERN... lists the files to check, also those that are not committed yet.
files() {
	git ls-files --cached --others --exclude-standard -- "$@" | grep -vxFf $here/unchecked.txt || true
}

# sources FILE... lists those that are not tests.
sources() {
	printf '%s\n' "$@" | grep -Ev '(^|/)(tests?/|test_[^/]*$|conftest\.py$)|[._](test|spec)\.[a-z]+$|\.mjs$' || true
}

check_python() {
	PATH=$PATH:$PWD/bin/python/bin
	if ! type ruff mypy >/dev/null 2>&1; then
		[ -n "${CI:-}" ] || { echo "install ruff and mypy, to check $*" >&2 && return 1; }
		micromamba create -q -y -p "$PWD/bin/python" -c conda-forge ruff=0.16 mypy=2.3
	fi
	ruff check --no-cache --isolated --target-version py39 --line-length 100 --select E,F,W,B,I,UP "$@"
	local mypy=(env MYPYPATH=worker/python mypy --strict --follow-imports=silent --cache-dir=bin/mypy)
	"${mypy[@]}" worker/python
	# The others one at a time: examples in different directories may have the same name.
	sources "$@" | sed '\|^worker/python/|d' | xargs -r -d '\n' -n 1 "${mypy[@]}"
}

check_typescript() {
	[ $here/node_modules/.package-lock.json -nt $here/package-lock.json ] || npm ci --silent --prefix $here
	$here/node_modules/.bin/eslint --config $here/eslint.config.mjs --max-warnings 0 "$@"
	$here/node_modules/.bin/tsc -p worker/node --noEmit --typeRoots $here/node_modules/@types
	local list errors
	list=$(sources "$@" | sed '\|^worker/node/|d; s|.*|"../&"|' | paste -sd ,)
	[ -n "$list" ] || return 0
	mkdir -p bin
	cat >bin/tsconfig.json <<-END
		{"extends": "../api/ui/src/tsconfig.json", "include": [], "files": [$list], "compilerOptions":
		{"paths": {"preact": ["../$here/node_modules/preact"], "preact/*": ["../$here/node_modules/preact/*"]}}}
	END
	errors=$($here/node_modules/.bin/tsc --pretty false -p bin) && return 0
	# tsc also reports what it finds in imported files. Indented lines continue an error.
	awk -F '(' 'NR == FNR {skip[$0]; next} /^[^ ]/ {show = !($1 in skip)} show {print; bad = 1} END {exit bad}' \
		$here/unchecked.txt - <<<"$errors"
}

mapfile -t python < <(files '*.py')
mapfile -t typescript < <(files '*.ts' '*.tsx' '*.mts' '*.cts' '*.mjs' ':!api/ui/lib')
echo "checking ${#python[@]} Python and ${#typescript[@]} TypeScript or JavaScript files"
[ ${#python[@]} = 0 ] || check_python "${python[@]}"
[ ${#typescript[@]} = 0 ] || check_typescript "${typescript[@]}"
