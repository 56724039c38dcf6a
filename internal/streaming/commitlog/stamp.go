package commitlog

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"understudy/internal/streaming/cluster"
	"understudy/internal/vfs"
)

// Each log directory has the broker's cluster.Stamp in the file ensemble-stamp, as a line of digits.
// Apache's broker ignores the file.
//
// The mark of a clean stop, .kafka_cleanshutdown, has the stamp of that stop in the place of a broker
// epoch. Apache's broker writes -1 in ZooKeeper mode, and only checks that the file exists.

// readStamp returns NoStamp if the file is missing or cannot be read.
func readStamp(fsys vfs.FS, path string) cluster.Stamp {
	data, err := readWholeFile(fsys, path)
	if err != nil {
		return cluster.NoStamp
	}
	stamp, err := strconv.ParseUint(strings.TrimSpace(string(data)), 10, 62) // which leaves room to count
	if err != nil {
		return cluster.NoStamp
	}
	return cluster.Stamp(stamp)
}

func encodeCleanMark(stamp cluster.Stamp) []byte {
	return fmt.Appendf(nil, `{"version":0,"brokerEpoch":%d}`, stamp)
}

// readCleanMark reports whether there is a mark, and the stamp in it.
func readCleanMark(fsys vfs.FS, path string) (found bool, stamp cluster.Stamp) {
	if _, err := fsys.Stat(path); err != nil {
		return false, cluster.NoStamp
	}
	mark := struct {
		Stamp cluster.Stamp `json:"brokerEpoch"`
	}{cluster.NoStamp}
	data, err := readWholeFile(fsys, path)
	if err != nil || json.Unmarshal(data, &mark) != nil {
		return true, cluster.NoStamp // old versions write an empty file
	}
	return true, mark.Stamp
}

// Stamp returns the highest stamp in the directories, or NoStamp.
func (ds *Directories) Stamp() cluster.Stamp {
	ds.stamping.Lock()
	defer ds.stamping.Unlock()
	return max(ds.found, ds.raised)
}

// RaiseStamp writes a stamp to all usable directories, unless they have a higher one. A directory in which
// that is not possible has failed.
func (ds *Directories) RaiseStamp(stamp cluster.Stamp) {
	ds.stamping.Lock()
	defer ds.stamping.Unlock()
	ds.raised = max(ds.found, ds.raised, stamp)
	for d := range ds.usable {
		if err := replaceFile(d.fs, filepath.Join(d.path, stampName), fmt.Appendf(nil, "%d\n", ds.raised), true); err != nil {
			_ = d.fail(err) // which logs and reports it
		}
	}
}

// LastStop returns the stamp with which the previous process stopped cleanly, or NoStamp. All usable
// directories must have it: one that was out of use still has the mark of an earlier stop.
func (ds *Directories) LastStop() cluster.Stamp {
	for d := range ds.usable {
		if d.stopped != ds.found {
			return cluster.NoStamp
		}
	}
	return ds.found
}

// SetStop sets the stamp for the mark of a clean stop.
func (ds *Directories) SetStop(stamp cluster.Stamp) { ds.stop.Store(int64(stamp)) }
