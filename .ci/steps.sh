# shellcheck shell=bash
# Runs the steps of CI, keeps their output with its tables of times, and adds up their results.

# CI compiles each crate once.
export CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false

mkdir -p target/ci
logs=$(mktemp -d "$PWD/target/ci/$(date +%F-%H%M)-XXX")
passed=0 failed=0 results=()

# Runs a command. The run goes on after a failure, so that it shows all failures.
# A command without sums of its own counts as one test, and a skipped test counts as failed.
step() {
  local log=$logs/${#results[@]}.log started=$SECONDS status=0 failures=0 result=ok
  local sums='^([0-9]+) passed, ([0-9]+) failed(, ([0-9]+) skipped)?$'
  printf '\n== %s (after %s s)\n' "$*" "$SECONDS"
  # A process that a step leaves behind must not keep the lock of the cache, which is the descriptor 9.
  "$@" 2>&1 9>&- | tee --ignore-interrupts "$log" || status=$?
  if [[ $(tail -n 1 "$log") =~ $sums ]]; then
    passed=$((passed + BASH_REMATCH[1]))
    failures=$((BASH_REMATCH[2] + ${BASH_REMATCH[4]:-0}))
  elif ((status == 0)); then
    passed=$((passed + 1))
  fi
  ((status == 0 || failures > 0)) || failures=1
  ((failures == 0)) || result=FAILED
  failed=$((failed + failures))
  results+=("$(printf '%6s s  %-6s  %s' $((SECONDS - started)) "$result" "$*")")
}

print_sums() {
  printf '\n== sums (after %s s). The output of each step is in %s\n' "$SECONDS" "$logs"
  printf '%s\n' "${results[@]}" "$passed passed, $failed failed"
  ((failed == 0))
}

# xtask handles Ctrl-C itself, so the shell would go on with the next step.
trap 'exit 130' INT
