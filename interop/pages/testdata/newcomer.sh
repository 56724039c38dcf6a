# The machine of a new user: it has no understudy until the page installs one.
path=$PATH
PATH=${PROGRAM%/*}:$PATH
. "$TESTDATA/machine.sh"
PATH=$path
GOMODCACHE=$(go env GOMODCACHE)
export GOMODCACHE GOPATH=$TMPDIR/go
unset GOBIN

# outside has the test run a command where it can download: see serveDownloads.
outside() {
  { export -p && printf '%q ' cd "$PWD" && echo && printf '%q ' "$@"; } >"$TMPDIR/download.sh"
  echo >&3
  local status
  read -r status <&4
  return "$status"
}
pip() { outside pip "$@"; }
npm() { outside npm "$@"; }
go() { if [ "$1" = get ]; then outside go "$@"; else command go "$@"; fi; }

with_python() {
  python3 -m venv "$TMPDIR/python"
  PATH=$TMPDIR/python/bin:$PATH
}
