#!/bin/sh
set -e
# postinst could not move this folder. At this point, the old server still runs.
if mountpoint --quiet /var/lib/private/latchkey; then
  echo "Latchkey's data moves to /var/lib/latchkey, but a volume is mounted at /var/lib/private/latchkey." >&2
  echo "Stop the server, replace the link /var/lib/latchkey with a folder, mount the volume there instead, and install again." >&2
  exit 1
fi
