#!/bin/sh
# dpkg calls this with "remove", and with "purge" when data and configuration are to go, too.
set -e
[ ! -d /run/systemd/system ] || systemctl daemon-reload || true
[ "$1" = purge ] || exit 0
deb-systemd-helper purge selvedge.service >/dev/null || true
rm -rf /var/lib/selvedge /var/lib/selvedge-marker /etc/selvedge || true # a volume that is mounted there is emptied, and its folder stays
! getent passwd selvedge >/dev/null || userdel selvedge || true # a process of an operator may still use it
! getent group selvedge >/dev/null || groupdel selvedge || true
