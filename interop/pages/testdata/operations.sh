. "$TESTDATA/cluster.sh"
