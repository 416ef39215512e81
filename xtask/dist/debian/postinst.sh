#!/bin/sh
# The service starts only if you enable it. An upgrade restarts it if it runs.
set -e
[ "$1" = configure ] || exit 0

# Stop first: a server with its data in the private folder has a dynamic user, which occupies the name `latchkey`.
state=inactive
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  state=$(systemctl show --property ActiveState --value latchkey.service)
  [ "$state" = inactive ] || systemctl stop latchkey.service
fi

getent group latchkey >/dev/null || groupadd --system latchkey
getent passwd latchkey >/dev/null ||
  useradd --system --gid latchkey --home-dir /nonexistent --shell /usr/sbin/nologin latchkey

# Not a conffile: `latchkey init` adds to it, so dpkg would ask at an upgrade, and offer to drop the store's URL.
[ -e /etc/latchkey/server.toml ] || install --mode 644 /usr/share/latchkey/server.toml /etc/latchkey

# Only root and the dynamic user could reach this folder.
old=/var/lib/private/latchkey
if [ -d $old ] && { [ "$(readlink -f /var/lib/latchkey)" = "$(readlink -f $old)" ] || [ ! -e /var/lib/latchkey ]; }; then
  grep -ls $old /etc/latchkey/server.* /etc/latchkey/environment | xargs -r sed -i --follow-symlinks "s|$old|/var/lib/latchkey|g"
  chown -R latchkey: $old
  rm -f /var/lib/latchkey
  mv $old /var/lib/latchkey
fi

for folder in /var/lib/latchkey /var/lib/latchkey-server; do
  [ -e $folder ] || install --directory --owner latchkey --group latchkey --mode 700 $folder
done
chown --no-dereference --from root latchkey /etc/latchkey /etc/latchkey/server.*

case $state in
  active | activating | reloading) systemctl start latchkey.service ;;
esac
