#!/bin/sh
set -e
# deb: "remove" or "upgrade"; rpm: 0 or 1 packages that stay.
case "$1" in
  remove|0)
    if [ -d /run/systemd/system ]; then
      systemctl disable --now flotilla-connect.service || true
    fi
    ;;
esac
