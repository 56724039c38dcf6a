. "$TESTDATA/cluster.sh"
start_all
