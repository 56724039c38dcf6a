# UNDERSTUDY_EARLIER can name the program of an earlier version, with which the cluster then begins.
. "$TESTDATA/cluster.sh"
install_program "${UNDERSTUDY_EARLIER:-}"
start_all
