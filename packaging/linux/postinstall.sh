#!/bin/sh
# dpkg calls this with "configure" and the version that was configured before, rpm with the number of installed versions.
set -e
case "$1" in
configure) upgrade=$2 ;;
1) upgrade= ;;
[2-9]) upgrade=yes ;;
*) exit 0 ;;
esac

getent group selvedge >/dev/null || groupadd --system selvedge
getent passwd selvedge >/dev/null || useradd --system --gid selvedge --home-dir /var/lib/selvedge --no-create-home \
	--shell /usr/sbin/nologin --comment 'Selvedge database' selvedge
install -d -m 0700 -o selvedge -g selvedge /var/lib/selvedge

# Settings that are there before the first installation stay, and the secrets that they lack are generated.
secrets=/etc/selvedge/selvedge.env
has() { grep -Eqs "^$1=" "$secrets"; }
secret() { od -An -vtx1 -N24 /dev/urandom | tr -d ' \n'; }
if [ ! "$upgrade" ]; then
	[ -e "$secrets" ] || (umask 077 && : >"$secrets")
	chmod 0600 "$secrets"
	[ -z "$(tail -c 1 "$secrets")" ] || echo >>"$secrets" # the last line had no end
	has SELVEDGE_ROOT_KEY || cat >>"$secrets" <<-EOF
		# API key of the user root. After you change its last part and restart the service, the new key is valid.
		# A key that was removed through the API stays invalid.
		SELVEDGE_ROOT_KEY=_mm.root.$(secret)
		# Password of the user root for the console. Without it, sign in with the API key.
		#SELVEDGE_ROOT_PASSWORD=
	EOF
	has 'SELVEDGE_MESH_(KEY|TLS_CERT)' || cat >>"$secrets" <<-EOF
		# Shared secret of all locations of the mesh.
		SELVEDGE_MESH_KEY=$(secret)
	EOF
fi

running() { [ -d /run/systemd/system ]; }
if [ "$1" = configure ]; then
	if deb-systemd-helper --quiet was-enabled selvedge.service; then
		deb-systemd-helper enable selvedge.service >/dev/null
	else
		deb-systemd-helper update-state selvedge.service >/dev/null
	fi
	if running; then
		systemctl daemon-reload
		deb-systemd-invoke "$([ "$upgrade" ] && echo restart || echo start)" selvedge.service || true
	fi
elif running; then
	systemctl daemon-reload
	if [ "$upgrade" ]; then
		systemctl try-restart selvedge.service || true
	else
		systemctl preset selvedge.service || true
	fi
fi

if [ ! "$upgrade" ]; then
	cat <<-EOF
		Selvedge is installed. Its service, a single location, uses http://127.0.0.1:8400 for clients and the web console.
		  Start it, if it does not run yet:     systemctl enable --now selvedge
		  Show the API key of the user root:    grep ROOT_KEY $secrets
		  Set a password for the console:       SELVEDGE_ROOT_PASSWORD in $secrets, then systemctl restart selvedge
		  Join a mesh instead, and all others:  http://127.0.0.1:8400/docs/operate/install
	EOF
fi
