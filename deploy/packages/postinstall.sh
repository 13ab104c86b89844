#!/bin/sh
set -e
getent group flotilla >/dev/null || groupadd --system flotilla
if ! getent passwd flotilla >/dev/null; then
  useradd --system --gid flotilla --home-dir /var/lib/flotilla --shell /usr/sbin/nologin flotilla
fi
# The configuration may contain secrets, so only root and the service may read it.
chgrp flotilla /etc/flotilla
chmod 0750 /etc/flotilla
if [ -e /etc/flotilla/flotilla.yaml ]; then
  chgrp flotilla /etc/flotilla/flotilla.yaml
fi
if [ ! -d /var/lib/flotilla ]; then
  install -d -o flotilla -g flotilla -m 0750 /var/lib/flotilla
fi
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
