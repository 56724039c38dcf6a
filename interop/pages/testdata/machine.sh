# The machine on which each page begins.
set -eu
trap 'status=$?; [ $status = 0 ] || { echo "exit status $status after: $BASH_COMMAND"; tail -n 20 "$TMPDIR"/server.*.log; } >&2' EXIT
[ -n "$(ip link show lo up)" ] || ip link set lo up
. "$TESTDATA/commands.sh"
mkdir "$TMPDIR/tools"
understudy tool link "$TMPDIR/tools" >/dev/null
export PATH=$TMPDIR/tools:$PATH

# eventually repeats a command until it succeeds, for at most a minute.
eventually() {
  local end=$((SECONDS + 60)) attempt=$TMPDIR/attempt${#FUNCNAME[@]} # calls can be nested
  until "$@" >"$attempt" 2>&1; do
    [ $SECONDS -lt $end ] || { echo "never succeeded: $*"; cat "$attempt"; return 1; }
    sleep 0.2
  done
  cat "$attempt"
}
prints() {
  eval "$2" >"$TMPDIR/printed" 2>&1 || true
  cat "$TMPDIR/printed"
  grep -qF -- "$1" "$TMPDIR/printed"
}
until_printed() { eventually prints "$1" "$(cat)"; }
