# The page begins in the repository's folder. What it writes there is gone in the end.
repository=$(cd "$TESTDATA/../../.." && pwd)
mkdir $TMPDIR/written $TMPDIR/work $TMPDIR/bin
mount -t overlay overlay -o "lowerdir=$repository,upperdir=$TMPDIR/written,workdir=$TMPDIR/work" "$repository"
cd "$repository"
export GOBIN=$TMPDIR/bin PATH=$TMPDIR/bin:$PATH
