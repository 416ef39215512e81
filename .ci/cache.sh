# shellcheck shell=bash
# Keeps other people's crates and the pinned downloads between runs, in a target folder outside the clone.
# CI_CACHE names another place. If it is empty, the run builds in the clone.

cache=${CI_CACHE-${XDG_CACHE_HOME:-${HOME:-}/.cache}/latchkey}

open_cache() {
  [[ $cache ]] || return 0
  if mkdir -p "$cache" && exec 9>"$cache/ci.lock" && flock --nonblock 9; then
    CARGO_TARGET_DIR=$(realpath "$cache")/ci-target
    export CARGO_TARGET_DIR
    echo "Building in the cache $CARGO_TARGET_DIR. You can delete it between runs."
    # Cargo compares only times, so it could take what an interrupted run has built from another commit.
    remove_our_files
    remove_downloads_of_other_installers
  else
    echo "Building without the cache: another run uses $cache, or it is not writable."
    cache=
  fi
}

close_cache() {
  [[ -z $cache ]] || remove_our_files || echo "The next run removes our own files from the cache."
}

# A mistake in the code that installs a download must fail here as it does for a newcomer.
remove_downloads_of_other_installers() {
  local installers
  installers=$(find xtask/src/tools -type f -exec sha256sum {} + | LC_ALL=C sort)
  [[ $installers == "$(cat "$cache/ci.installers" 2>/dev/null)" ]] || rm -rf "$CARGO_TARGET_DIR/tools"
  echo "$installers" >"$cache/ci.installers"
}

remove_our_files() {
  [[ -d $CARGO_TARGET_DIR ]] || return 0
  cargo clean --quiet --workspace
  cargo clean --quiet --workspace --profile wasm --target wasm32-wasip1
  cargo clean --quiet --workspace --profile dashboard --target wasm32-unknown-unknown
  local path
  for path in "$CARGO_TARGET_DIR"/* "$CARGO_TARGET_DIR"/debug/*; do
    case ${path#"$CARGO_TARGET_DIR/"} in
      CACHEDIR.TAG | tools | debug | debug/build | wasm | dashboard | wasm32-*) ;;
      *) rm -rf "$path" ;;
    esac
  done
}
