files=$PWD
. "$TESTDATA/README.sh"
cp -R "$files"/. .
python3 -m venv $TMPDIR/python
export PATH=$TMPDIR/python/bin:$PATH
ln -s "$KAFKA" kafka
