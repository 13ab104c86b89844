#!/bin/sh
# Playwright starts the browser in a session of its own, and Linux gives each session an equal share of the CPUs.
# One browser would get as much as all nodes and other suites together, so this script lowers its share.
if [ -w /proc/$$/autogroup ] && [ "$(cut -d ' ' -f 6 /proc/$$/stat)" = $$ ]; then
  echo 6 >/proc/$$/autogroup
fi
exec "$SCENE_CHROMIUM" "$@"
