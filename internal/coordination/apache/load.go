package apache

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/vfs"
)

// versionDir is the folder with the files, in dataDir and dataLogDir.
const versionDir = "version-2"

// Has reports whether a dataDir or a dataLogDir has files of Apache ZooKeeper.
func Has(fsys vfs.FS, dir string) bool {
	snapshots, err := list(fsys, dir, "snapshot.")
	logs, _ := list(fsys, dir, "log.")
	return len(snapshots)+len(logs) > 0 || errors.Is(err, os.ErrPermission) // unreadable is not empty: loading reports it
}

// Last returns the last transaction that the files of a server have.
func Last(fsys vfs.FS, dataDir, dataLogDir string) (last jute.Zxid, err error) {
	snapshots, snapshotsErr := list(fsys, dataDir, "snapshot.")
	logs, logsErr := list(fsys, dataLogDir, "log.")
	for _, err := range []error{snapshotsErr, logsErr} {
		if errors.Is(err, os.ErrPermission) {
			return 0, err
		}
	}
	if n := len(snapshots); n > 0 {
		last = snapshots[n-1].zxid
	}
	if n := len(logs); n > 0 {
		var data []byte
		if data, err = readLog(fsys, logs[n-1].path); err == nil {
			last = max(last, logs[n-1].zxid-1)
			err = eachTransaction(data, func(entry []byte) error {
				d := jute.NewDecoder(entry)
				_, _ = d.Int64(), d.Int32() // session, number of the request
				last = max(last, jute.Zxid(d.Int64()))
				return d.Err()
			})
		}
		if err != nil {
			err = fmt.Errorf("%s: %w", logs[n-1].path, err)
		}
	}
	return last, err
}

// Epoch returns the epoch that a server had reached when it stopped; 0 if it was alone.
func Epoch(fsys vfs.FS, dataDir string) uint64 {
	data, _ := vfs.ReadSmall(fsys, filepath.Join(dataDir, versionDir, "currentEpoch"))
	epoch, _ := strconv.ParseUint(strings.TrimSpace(string(data)), 10, 64)
	return epoch
}

var errLogMissing = errors.New("files of the log are missing. They are in the server's dataLogDir, if it has one: copy the files log.* from its version-2, too")

// checkLog returns an error if the log ends before the snapshot. A server has always a log, except
// before its first transaction.
func (s *state) checkLog(snapshot jute.Zxid, logs []file) error {
	if len(logs) > 0 && (logs[len(logs)-1].zxid > snapshot || s.logged >= snapshot || uint32(snapshot) == 0) {
		return nil
	}
	return fmt.Errorf("the newest snapshot has transaction %#x, and the log ends at %#x: %w. If there is no other log, make "+
		"an empty file log.%x next to the snapshot",
		int64(snapshot), int64(s.logged), errLogMissing, int64(snapshot+1))
}

// Load reads the state that the server would start with. It changes no file.
//
// ZooKeeper 3.4 wrote no snapshot at its first start. A log that begins with transaction 1 has everything. That of an
// ensemble begins with an epoch, and does not show whether something came before: it is enough only with trustEmpty.
func Load(fsys vfs.FS, dataDir, dataLogDir string, trustEmpty bool) (*znode.Machine, error) {
	snapshots, err := list(fsys, dataDir, "snapshot.")
	if err != nil {
		return nil, err
	}
	logs, err := list(fsys, dataLogDir, "log.")
	if err != nil {
		return nil, err
	}
	state, err := newestSnapshot(fsys, snapshots)
	if len(snapshots) == 0 && len(logs) > 0 && (trustEmpty || logs[0].zxid == 1) {
		state, err = firstState(), nil
	}
	if err != nil {
		return nil, err
	}
	snapshot := state.last
	for i, log := range logs {
		if i+1 < len(logs) && logs[i+1].zxid <= state.last+1 {
			continue // the snapshot has all of it
		}
		data, err := readLog(fsys, log.path)
		if err == nil {
			err = state.replay(data)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", log.path, err)
		}
	}
	if err := state.checkLog(snapshot, logs); err != nil {
		return nil, adviseRestore(snapshot, fmt.Errorf("%s: %w", filepath.Join(dataLogDir, versionDir), err))
	}
	machine, err := state.machine()
	return machine, adviseRestore(snapshot, err)
}

// adviseRestore is for a backup that is stored as snapshot.0, with which Apache's server starts.
func adviseRestore(snapshot jute.Zxid, err error) error {
	if snapshot != 0 || !errors.Is(err, errLogMissing) {
		return err
	}
	return fmt.Errorf("%w. If snapshot.0 is a backup, move it out of %s instead, and give it to understudy coordinator restore", err, versionDir)
}

// file is a snapshot or a part of the log.
type file struct {
	path string
	zxid jute.Zxid // the last one in a snapshot, the first one in a log
}

// list returns the files with a prefix, oldest first.
func list(fsys vfs.FS, dir, prefix string) (files []file, err error) {
	dir = filepath.Join(dir, versionDir)
	entries, err := fsys.List(dir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		text, ok := strings.CutPrefix(entry.Name(), prefix)
		text, _, _ = strings.Cut(text, ".") // the method of compression
		if zxid, err := strconv.ParseInt(text, 16, 64); ok && err == nil {
			files = append(files, file{filepath.Join(dir, entry.Name()), jute.Zxid(zxid)})
		}
	}
	slices.SortFunc(files, func(a, b file) int { return cmp.Compare(a.zxid, b.zxid) })
	return files, nil
}

// newestSnapshot reads the newest snapshot that is complete. A crash can leave an incomplete one.
func newestSnapshot(fsys vfs.FS, snapshots []file) (*state, error) {
	if len(snapshots) == 0 {
		return nil, errors.New("there is no complete snapshot; if the server has never written one, set snapshot.trust.empty=true")
	}
	var problems []error
	for _, snapshot := range slices.Backward(snapshots) {
		data, err := vfs.ReadFile(fsys, snapshot.path)
		if err == nil {
			data, err = decompress(data)
		}
		state := newState(snapshot.zxid)
		if err == nil {
			err = state.readSnapshot(data)
		}
		if err == nil {
			return state, nil
		}
		problems = append(problems, fmt.Errorf("%s: %w", snapshot.path, err))
	}
	return nil, errors.Join(append([]error{errors.New("there is no complete snapshot")}, problems...)...)
}

// Check reads all files, and reports the damaged ones. It is for a server that may run. A file that
// is being written or was deleted is not damaged.
func Check(fsys vfs.FS, dataDir string, report func(path string, damage error)) error {
	for prefix, read := range map[string]func(*state, []byte) error{"log.": (*state).replay, "snapshot.": (*state).readComplete} {
		files, err := list(fsys, dataDir, prefix)
		if err != nil {
			return err
		}
		for _, file := range files {
			open := vfs.ReadFile
			if prefix == "log." {
				open = readLog
			}
			data, err := open(fsys, file.path)
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err == nil {
				err = read(newState(math.MaxInt64), data) // checks the transactions, and applies none
			}
			if err != nil {
				report(file.path, err)
			}
		}
	}
	return nil
}

// readComplete reads a snapshot, unless it lacks its end, or is compressed.
func (s *state) readComplete(data []byte) error {
	if !bytes.HasSuffix(data, []byte("\x00\x00\x00\x01/")) {
		return nil
	}
	return s.readSnapshot(data)
}
