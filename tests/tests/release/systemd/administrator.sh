#!/usr/bin/env bash
# An administrator with sudo follows the manual on the machine of boot.sh. The argument names one of the stories below.
# shellcheck disable=SC1091 # The sourced files exist only on that machine.
set -eEuo pipefail
export PAGES=/test/pages
trap '((BASH_SUBSHELL)) || { echo "FAILED in line $LINENO, from ${BASH_LINENO[*]}"; sudo journalctl --unit latchkey --lines 30; }' ERR

# printed PAGE HEADING: the commands below this heading, without their output.
printed() {
  awk -v heading="$2" '
    /^```/ { language = substr($0, 4); next }
    !language && sub(/^#+ ([0-9]\. )?/, "") { is_wanted = $0 == heading }
    is_wanted && (language == "sh" || continues || language == "console" && sub(/^\$ /, "")) { print; continues = /\\$/; found = 1 }
    END { if (!found) print "false # no commands below " heading }
  ' "${DOCS:-/test/docs}/$1" | sed "s/amd64/$(dpkg --print-architecture)/" | tee -a /test/result/output
}

follow() { eval "$(printed "$@")"; }

follow_with_sudo() { eval "$(printed "$@" | sed -E 's/^latchkey (store|token)/sudo &/')"; }

eventually() {
  local deadline=$((SECONDS + 180))
  until "$@" >~/attempt 2>&1; do
    ((SECONDS < deadline)) || { cat ~/attempt; return 1; }
    sleep 1
  done
}

# says TEXT COMMAND...
says() {
  local output
  output=$("${@:2}" 2>&1) || true
  echo "$output"
  [[ $output == *"$1"* ]]
}

# As in a second terminal, where it replaces the last Envoy.
envoy() {
  [[ -z ${envoy_pid:-} ]] || { kill "$envoy_pid"; wait "$envoy_pid" || true; }
  /usr/local/bin/envoy --concurrency 1 --use-dynamic-base-id "$@" >~/envoy.log 2>&1 &
  envoy_pid=$!
}

pay() { curl -si http://127.0.0.1:10000/payments -H "x-api-key: acme-demo-key" -H "idempotency-key: $1" -d "order=$2"; }

# The service numbers its payments, so order N gets the receipt N only if no order was charged twice.
has_receipt() { eventually says "{\"payment\": $1}" pay "key-of-order-$1" "$1" 4242; }

install_package() { sudo apt install --reinstall ~/clone/target/dist/*.deb; }

expect_refused_start() {
  local started=@$EPOCHREALTIME
  sudo systemctl start latchkey
  eventually says 'status=1/FAILURE' sudo journalctl --unit latchkey --since "$started"
  grep -E 'latchkey (init|store restore)' ~/attempt
  sudo systemctl stop latchkey
  [[ -z $(sudo find /var/lib/latchkey /var/lib/latchkey-server -name '*.sqlite') ]]
}

sandbox() { systemd-analyze security --json=pretty latchkey | grep -A1 '"set" : true' | grep name | sort; }

with_sqlite() {
  install_package
  expect_refused_start
  says 'cannot open' sudo latchkey init --store sqlite:state.sqlite
  follow install.md 'Debian and Ubuntu'
  has_receipt 1
  LATCHKEY_ADMIN_TOKEN=$(sudo -u latchkey latchkey token create --name ben --role operator)
  export LATCHKEY_ADMIN_TOKEN
  eventually says 'ok        store-must-exist' latchkey check --production --envoy envoy.yaml
  sudo systemctl reload latchkey
  says 'Read-only' sudo nsenter --mount --target "$(systemctl show -P MainPID latchkey)" touch /etc/latchkey/server.toml

  # "If the store is damaged" in backups.md.
  follow_with_sudo backups.md 'Back up'
  sudo systemctl stop latchkey
  sudo sh -c 'mv /var/lib/latchkey/state.sqlite* /root'
  expect_refused_start
  follow_with_sudo backups.md 'If the store has lost data'
  sudo -u latchkey test -w /var/lib/latchkey/state.sqlite
  sudo systemctl start latchkey
  has_receipt 1

  # Root copies a snapshot back, and replaces the settings with a private file.
  sudo systemctl stop latchkey
  sudo cp -r /var/lib/latchkey /root/snapshot
  sudo systemctl start latchkey
  has_receipt 2
  sudo systemctl stop latchkey
  kill "$envoy_pid"
  sudo sh -ec 'rm /var/lib/latchkey/*; cp /root/snapshot/* /var/lib/latchkey'
  sudo sh -ec 'cd /etc/latchkey; install -m 600 server.toml new; mv new server.toml'
  sudo systemctl start latchkey
  eventually says 'latchkey_store_loss_open 1' curl -s http://127.0.0.1:7071/metrics

  sudo apt purge --yes latchkey
  sudo test ! -e /etc/latchkey/server.toml -a -e /etc/latchkey/server.env -a -e /var/lib/latchkey/state.sqlite
}

with_postgres() {
  install_package
  . "$PAGES/fixtures/shop/shop.sh"
  guard --once-per body:order
  PATH=$(echo /usr/lib/postgresql/*/bin):$PATH sh "$PAGES/postgres.sh" ~/postgres tls >~/postgres.log 2>&1 &
  export PGHOST=127.0.0.1 PGUSER=postgres
  eventually pg_isready
  for step in 'Make a password' 'Create a database' 'Write the settings'; do follow go-live.md "$step"; done
  latchkey serve &
  local by_hand=$!
  follow go-live.md 'Connect Envoy'
  has_receipt 1
  kill $by_hand
  wait $by_hand

  # Two wrong ways to move this server to systemd, and then the manual's.
  says '--config /etc/latchkey/server.toml' sudo latchkey init --store "$STORE"
  expect_refused_start
  says 'cannot open' sudo latchkey init --config /etc/latchkey/server.toml --store "$STORE"
  follow install.md 'The package with Postgres'
  has_receipt 1

  # A second machine's server.
  latchkey serve --listen 127.0.0.1:7080 --metrics-listen 127.0.0.1:7081 --admin-listen 127.0.0.1:7082 &
  local second=$!
  python3 "$PAGES/fixtures/shop/chat.py" &
  follow_with_sudo go-live.md 'Make a backup'
  printed go-live.md 'Turn on alerts' | sudo env --chdir /etc/latchkey SLACK_URL=http://127.0.0.1:8099/hook sh -e
  sudo systemctl restart latchkey
  # The chat hears of one stuck key, among enough good payments.
  for order in $(seq 2 30); do has_receipt "$order"; done
  send stuck 1004 0500
  eventually eval "$(printed go-live.md 'Check the setup')"
  kill $second
  wait $second

  pg_dump latchkey >dump.sql
  sudo systemctl stop latchkey
  psql latchkey -c 'DROP SCHEMA latchkey CASCADE'
  expect_refused_start
  psql --quiet --set ON_ERROR_STOP=1 latchkey <dump.sql
  sudo systemctl start latchkey
  has_receipt 1
}

upgrade_while_running() {
  sudo apt install /test/old.deb
  eval "$(DOCS=/usr/share/doc/latchkey/docs printed server-details.md 'Debian and Ubuntu' | grep -v 'apt install')"
  # An administrator's own drop-in, which passes a secret file.
  sudo sh -e <<END
mkdir /etc/systemd/system/latchkey.service.d
printf '[Service]\nLoadCredential=webhook:/root/webhook\n' >/etc/systemd/system/latchkey.service.d/webhook.conf
echo whsec_$(openssl rand -base64 33) >/root/webhook
echo 'webhook_secret_file = "/run/credentials/latchkey.service/webhook"' >>/etc/latchkey/server.toml
systemctl daemon-reload
systemctl restart latchkey
END
  has_receipt 1
  LATCHKEY_ADMIN_TOKEN=$(sudo latchkey token create --name ben --role operator)
  export LATCHKEY_ADMIN_TOKEN
  sudo sha256sum /etc/latchkey/* | tee settings.sums
  sandbox >old-sandbox

  follow_with_sudo upgrading.md 'Upgrade the servers'
  install_package
  has_receipt 1
  has_receipt 2
  sudo cmp "/proc/$(systemctl show -P MainPID latchkey)/exe" /usr/bin/latchkey
  sudo sha256sum --check settings.sums
  [[ -z $(sandbox | comm -13 - old-sandbox | tee -a /test/result/output) ]]
  sudo -u latchkey latchkey store check
  follow upgrading.md 'Get the new filter'
  envoy -c envoy.yaml
  has_receipt 1
  follow upgrading.md 'Check the versions'

  sudo dpkg --install --force-confold /test/old.deb
  eventually sudo latchkey store check
  eventually curl --fail http://127.0.0.1:7070/readyz
  install_package
  has_receipt 2
}

# Packages up to 0.7.0 stored the data in systemd's private folder, and the store's URL can name that folder.
move_private_data() {
  local private=/var/lib/private/latchkey
  install_package
  sudo rmdir /var/lib/latchkey
  sudo install --directory --mode 700 /var/lib/private $private
  sudo ln --symbolic private/latchkey /var/lib/latchkey
  echo keys | sudo tee $private/state.sqlite
  echo LATCHKEY_STORE=sqlite:$private/state.sqlite | sudo tee /etc/latchkey/environment

  sudo mount --bind $private $private
  says 'mount the volume there' install_package
  sudo umount $private
  install_package
  says keys sudo -u latchkey cat /var/lib/latchkey/state.sqlite
  says sqlite:/var/lib/latchkey/state.sqlite sudo cat /etc/latchkey/environment
}

python3 "$PAGES/fixtures/shop/service.py" 2>/dev/null &
"$1"
touch /test/result/passed
