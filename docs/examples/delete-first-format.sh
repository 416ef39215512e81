# Deletes the unencrypted copy that a migration leaves in Redis. Read docs/stores.md#the-first-format first.
for old in 'lk:{[0-9]}:*' 'lk:{1[0-5]}:*' 'lk:{statistics}:*' lk:audit lk:tokens; do
  redis-cli --scan --pattern "$old" | grep -v ':clock$' | xargs -r redis-cli DEL
done
