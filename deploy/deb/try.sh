#!/usr/bin/env bash
# Tries a package on a bare Debian system, which it boots in a container: installs an older version,
# starts a node, kills it, upgrades it, gives it a content directory and a service, and removes it.
# usage: deploy/deb/try.sh PACKAGE.deb
#
# It needs root, and Debian's packages mmdebstrap and systemd-container. If the machine cannot boot
# a container, it installs, upgrades and removes the package without systemd.
set -euo pipefail
type mmdebstrap systemd-nspawn >/dev/null

root=$(mktemp -d)
trap 'rm -rf --one-file-system "$root"' EXIT
mmdebstrap --quiet --variant=essential --include=adduser,systemd-sysv --dpkgopt=force-unsafe-io bookworm "$root"
cp "$1" "$root/new.deb"
dpkg-deb --raw-extract "$1" "$root/old" # the older version differs only in its number
sed -i 's/^Version: .*/Version: 0/' "$root/old/DEBIAN/control"
dpkg-deb -Zgzip -z1 --build "$root/old" "$root/old.deb" >/dev/null

# The system runs these steps when it has booted, and then stops with their exit code.
cat >"$root/steps" <<'STEPS'
set -eu
trap 'systemctl exit $?' EXIT
try() {
	echo "# $*"
	"$@"
}
status() {
	for _ in $(seq 300); do # the node needs a moment to start
		! holdfast status >/dev/null 2>&1 || break
		sleep 0.1
	done
	try holdfast status
}
try dpkg --install old.deb
try systemctl enable --now holdfast
status
try holdfast content put notes /etc/os-release --desired 1
try systemctl kill --signal KILL holdfast
until [ "$(systemctl show --property NRestarts --value holdfast)" = 1 ]; do sleep 0.1; done
status
try dpkg --install new.deb
try systemctl restart holdfast
status
try holdfast node list -o wide
holdfast content get notes | try cmp - /etc/os-release
try systemctl stop holdfast
install -d -o holdfast /srv/holdfast /home/app
mv /var/lib/holdfast/content /srv/holdfast
echo 'echo $HOLDFAST_NODE_ID >/home/app/node; exec sleep 1000' >/home/app/serve
printf '%s\n' 'content-dir: /srv/holdfast/content' 'service: sh /home/app/serve' >>/etc/holdfast/holdfast.yaml
try systemctl start holdfast
status
try holdfast content put more /etc/passwd --desired 1
holdfast content get notes | try cmp - /etc/os-release
try timeout 10 sh -c 'until [ -s /home/app/node ]; do sleep 0.1; done'
try dpkg --remove holdfast
if systemctl is-active holdfast; then exit 1; fi
try dpkg --purge holdfast
try ls /var/lib/holdfast
STEPS
cat >"$root/etc/systemd/system/steps.service" <<'UNIT'
[Service]
ExecStart=/bin/sh /steps
StandardOutput=file:/log
StandardError=inherit
WorkingDirectory=/
UNIT
code=0
timeout --foreground 300 systemd-nspawn --quiet --register=no --keep-unit --link-journal=no --private-network --console=pipe \
	--directory "$root" --boot systemd.unit=steps.service </dev/null || code=$?
if [ -e "$root/log" ]; then
	cat "$root/log"
	exit "$code"
fi
echo "packages: this machine cannot boot a container (exit code $code), so the service is NOT TESTED"
chroot "$root" sh -eux <<'STEPS'
dpkg --install old.deb
dpkg --install new.deb
holdfast version
dpkg --remove holdfast
dpkg --purge holdfast
STEPS
