#!/bin/sh
# The keys and their secrets stay, and so does the user who owns them.
set -e
if [ "$1" = purge ]; then
  rm -f /etc/latchkey/server.toml
fi
