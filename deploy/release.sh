#!/usr/bin/env bash
# Builds the archives and Debian packages of a release, with their checksums.
# usage: deploy/release.sh VERSION DIRECTORY [OS/ARCH...]
#
# It needs GNU tar, and dpkg-deb for the packages. The same commit and Go version give the same
# files.
set -euo pipefail
version=$1 out=$(realpath -m "$2")
shift 2
(($#)) || set -- linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
cd "$(dirname "${BASH_SOURCE[0]}")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$out"
rm -f "$out"/holdfast_* "$out/SHA256SUMS"
umask 022
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH

# A test writes the man pages and completions, so that the program need not contain their writer.
go test -tags hashicorpmetrics -count=1 -run '^TestPages$' ./cmd/holdfast/internal/cli -args -pages "$work/pages" -release "$version" >"$work/log" || { cat "$work/log"; exit 1; }
deploy/manual.sh "$work/pages"

# package ARCH BINARY builds a Debian package.
package() {
	local root=$work/deb_$1 deb
	deb=$(deploy/deb/version.sh "$version")
	install -D -m 755 "$2" "$root/usr/bin/holdfast"
	install -D -m 644 -t "$root/usr/lib/systemd/system" deploy/deb/holdfast.service
	install -D -m 644 -t "$root/etc/holdfast" deploy/deb/holdfast.yaml
	install -D -m 644 LICENSE "$root/usr/share/doc/holdfast/copyright"
	deploy/manual.sh "$root/usr/share/doc/holdfast" # messages and alerts point to its pages
	install -D -m 644 -t "$root/usr/share/man/man1" "$work"/pages/man/*
	gzip -9n "$root"/usr/share/man/man1/*
	install -D -m 644 "$work/pages/completions/holdfast.bash" "$root/usr/share/bash-completion/completions/holdfast"
	install -D -m 644 -t "$root/usr/share/zsh/vendor-completions" "$work/pages/completions/_holdfast"
	install -D -m 644 -t "$root/usr/share/fish/vendor_completions.d" "$work/pages/completions/holdfast.fish"
	install -D -m 755 -t "$root/DEBIAN" deploy/deb/{postinst,prerm,postrm}
	echo /etc/holdfast/holdfast.yaml >"$root/DEBIAN/conffiles"
	sed "s/@VERSION@/$deb/; s/@ARCH@/$1/" deploy/deb/control >"$root/DEBIAN/control"
	dpkg-deb --root-owner-group -Zgzip --build "$root" "$out/holdfast_${version}_$1.deb" >/dev/null
}

for target; do
	name=holdfast_${version}_${target/\//_}
	mkdir "$work/$name"
	GOOS=${target%/*} GOARCH=${target#*/} CGO_ENABLED=0 go build -tags hashicorpmetrics -trimpath -buildvcs=false \
		-ldflags "-s -w -X main.version=$version" -o "$work/$name/holdfast" ./cmd/holdfast
	cp -r "$work"/pages/* "$work/$name"
	tar --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -C "$work" -c "$name" | gzip -9n >"$out/$name.tar.gz"
	if [[ $target == linux/* ]] && command -v dpkg-deb >/dev/null; then
		package "${target#*/}" "$work/$name/holdfast"
	fi
done
cd "$out"
sha256sum -- holdfast_* >SHA256SUMS
ls -sh
