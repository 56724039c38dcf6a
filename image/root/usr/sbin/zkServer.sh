#!/bin/sh
# zkServer.sh [--config FOLDER] COMMAND [FILE]
absolute() { case $1 in /*) echo "$1" ;; *) echo "$PWD/$1" ;; esac; }
if [ "$1" = --config ] && [ $# -gt 1 ]; then
  export ZOOCFGDIR="$(absolute "$2")"
  shift 2
fi
case $2 in
*/*) export ZOOCFG="$(absolute "$2")" ;;
?*) export ZOOCFG="$2" ;;
esac
case $1 in
'' | start | start-foreground) exec understudy container zookeeper ;;
status)
  file=$(cd "${ZOOCFGDIR:-${ZOO_CONF_DIR:-/conf}}" 2>/dev/null; cat "${ZOOCFG:-zoo.cfg}" 2>/dev/null)
  port=$(echo "$file" | sed -n 's/^ *clientPort *= *\([0-9]*\).*/\1/p' | tail -n 1)
  echo srvr | nc -w 5 127.0.0.1 "${port:-${ZOO_PORT_NUMBER:-2181}}" | grep Mode
  ;;
version) exec understudy --version ;;
*)
  echo "zkServer.sh: $1 is not supported: use start-foreground, status or version, and stop the container to stop the server" >&2
  exit 1
  ;;
esac
