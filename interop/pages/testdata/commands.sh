# Functions with the names of commands.

# A server in the foreground has a terminal of its own: the next command is typed when it is ready.
understudy() {
  case "$1 ${2:-}" in
  'start --background')
    command understudy "$@"
    return
    ;;
  'start '* | 'broker --'* | 'coordinator --'*) ;;
  *)
    command understudy "$@"
    return
    ;;
  esac
  if [ "$BASHPID" != $$ ]; then exec understudy "$@"; fi # it is in the background already
  local log
  log=$(mktemp "$TMPDIR/server.XXXX.log")
  command understudy "$@" >"$log" 2>&1 &
  echo $! >>"$TMPDIR/servers${MACHINE:-}"
  until grep -q '^understudy ready' "$log"; do
    kill -0 $!
    sleep 0.1
  done
}

# stop_servers stops those that were in the foreground.
stop_servers() {
  local id
  for id in $(cat "$TMPDIR/servers${MACHINE:-}"); do
    kill "$id" || continue
    while [ -d "/proc/$id" ] && ! grep -qs 'State:.Z' "/proc/$id/status"; do sleep 0.1; done
  done
  rm "$TMPDIR/servers${MACHINE:-}"
}
