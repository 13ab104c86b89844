#!/bin/sh
set -e
# The broker package creates the same user, because both programs read /etc/flotilla.
getent group flotilla >/dev/null || groupadd --system flotilla
if ! getent passwd flotilla >/dev/null; then
  useradd --system --gid flotilla --home-dir /var/lib/flotilla --shell /usr/sbin/nologin flotilla
fi
chgrp flotilla /etc/flotilla /etc/flotilla/connect.d
chmod 0750 /etc/flotilla
if [ -e /etc/flotilla/connect.yaml ]; then
  chgrp flotilla /etc/flotilla/connect.yaml
fi
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  # Restarting is safe: messages stay queued in the cluster.
  systemctl try-restart flotilla-connect.service || true
fi
