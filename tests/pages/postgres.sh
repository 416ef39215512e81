#!/bin/sh
# Runs an empty Postgres for a page. With `tls`, it writes the certificate's authority to ./ca.pem.
set -eu
data=$1
initdb --pgdata "$data" --username postgres --auth trust --no-sync --encoding UTF8 --locale C
cat >"$data/pg_hba.conf" <<END
host all postgres all trust
host all all all scram-sha-256
END
if [ "${2:-}" = tls ]; then
    names=$(awk '{ printf "DNS:%s,", $2 }' /etc/hosts)
    key="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    # shellcheck disable=SC2086 # $key is several arguments.
    openssl req -x509 $key -subj /CN=authority -keyout "$data/ca.key" -out ca.pem
    # shellcheck disable=SC2086
    openssl req -x509 $key -subj /CN=postgres -CA ca.pem -CAkey "$data/ca.key" \
        -addext "subjectAltName=${names}IP:127.0.0.1" -addext basicConstraints=CA:FALSE \
        -keyout "$data/server.key" -out "$data/server.crt"
    echo 'ssl = on' >>"$data/postgresql.conf"
fi
exec postgres -D "$data" -h 127.0.0.1 -k ''
