package wal

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"path/filepath"
	"time"

	"understudy/internal/coordination/memberlist"
	"understudy/internal/platform/vfs"
)

const (
	// IdentityFile is the name of the file that says to whom a directory belongs.
	IdentityFile    = "understudy-coordinator.json"
	identityVersion = 2
)

// UnnamedEnsemble is the id for a directory from before ensembles had ids. The member may have
// acknowledged entries of its ensemble, whose id is not known.
const UnnamedEnsemble = 1

// Identity is the member that a directory belongs to, and the members of its configuration.
type Identity struct {
	Member  uint64
	Members []uint64 // sorted
	// Observers are those of them that do not vote.
	Observers []uint64
	Seats     map[uint64]memberlist.Seat // nil without groups
}

// identityRecord is the content of the identity file.
type identityRecord struct {
	Format      int                        `json:"format"`
	Member      uint64                     `json:"member"`
	Members     []uint64                   `json:"members"`
	Incarnation uint64                     `json:"incarnation"`
	Observers   []uint64                   `json:"observers,omitempty"`
	Seats       map[uint64]memberlist.Seat `json:"seats,omitempty"`
	// Ensemble is the ensemble's id; 0 until the member has joined one.
	Ensemble uint64 `json:"ensemble,omitempty"`
	// Sum is the CRC-32C of the above; older files have none.
	Sum uint32 `json:"crc,omitempty"`

	history
	// HistorySum is the CRC-32C of the history.
	HistorySum uint32 `json:"history_crc,omitempty"`
}

// history is what a directory knows of earlier processes. Older versions ignore it, so the checksum of
// the rest does not cover it.
type history struct {
	// Starts are the last incarnations of this directory, ascending. Met has the last incarnation that
	// this member has met of each other one. Log is the number in ownerFile.
	Starts []uint64          `json:"starts,omitempty"`
	Met    map[uint64]uint64 `json:"met,omitempty"`
	Log    uint64            `json:"log,omitempty"`
}

const startsMax = 1000

func (r identityRecord) sum() uint32 {
	r.Sum, r.HistorySum, r.history = 0, 0, history{}
	return sumOf(r)
}

func sumOf(record any) uint32 {
	data, err := json.Marshal(record)
	if err != nil {
		panic(err) // numbers
	}
	return crc32.Checksum(data, castagnoli)
}

func (r identityRecord) damaged() bool {
	hasHistory := r.HistorySum != 0 || r.Starts != nil || r.Met != nil || r.Log != 0
	return r.Sum != 0 && r.Sum != r.sum() || hasHistory && r.HistorySum != sumOf(r.history)
}

// claim is the identity for this start, after the directory was checked. Its incarnation is larger
// than that of each earlier start. It comes from the clock, so that it grows even if the directory
// was lost.
type claim struct {
	fs     vfs.FS
	dir    string
	known  bool // the directory had an identity before
	before Identity
	record identityRecord
}

// store makes the claim durable. Before that, the member must not use this incarnation.
func (c claim) store() error { return writeIdentity(c.fs, c.dir, c.record) }

// claimDirectory checks that the directory is empty or belongs to this member.
func claimDirectory(fsys vfs.FS, dir string, want Identity, now time.Time) (claim, error) {
	path := identityPath(dir)
	found, err := readIdentity(fsys, path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := refuseForeign(fsys, dir); err != nil {
			return claim{}, err
		}
	case err != nil:
		return claim{}, err
	case found.Member != want.Member && wasAlone(fsys, dir, found):
		// The id goes, too: copies of one directory must not take each other for members of one ensemble.
		found.Format, found.Member, found.Members, found.Ensemble = identityVersion, want.Member, []uint64{want.Member}, 0
		if err := writeIdentity(fsys, dir, found); err != nil {
			return claim{}, err
		}
	case found.Member != want.Member:
		return claim{}, fmt.Errorf("wal: %s belongs to member %d and this is member %d; check dataDir, myid and the server.N lines. "+
			"If it is a copy for a new member, use an empty dataDir that has only myid instead", dir, found.Member, want.Member)
	}
	incarnation := max(found.Incarnation+1, uint64(now.UnixNano()))
	record := identityRecord{Format: identityVersion, Member: want.Member, Members: want.Members, Observers: want.Observers, Seats: want.Seats, Incarnation: incarnation, Ensemble: found.Ensemble}
	record.Met = found.Met
	if found.Starts == nil && found.Incarnation != 0 {
		found.Starts = []uint64{found.Incarnation} // by a version that did not write them down
	}
	record.Starts = append(found.Starts[max(0, len(found.Starts)+1-startsMax):], incarnation)
	known := err == nil
	record.Log, err = checkOwner(fsys, dir, found.Log, incarnation)
	return claim{fs: fsys, dir: dir, known: known, before: Identity{found.Member, found.Members, found.Observers, found.Seats}, record: record}, err
}

// WasAlone reports whether a directory exists, and has only ever been that of a single server.
func WasAlone(fsys vfs.FS, dir string) bool {
	found, err := readIdentity(fsys, identityPath(dir))
	return err == nil && wasAlone(fsys, dir, found)
}

// wasAlone reports whether a directory has only ever been that of a single server. No other has seen its number,
// so it can get another one.
func wasAlone(fsys vfs.FS, dir string, found identityRecord) bool {
	lists, err := listMembers(fsys, filepath.Join(dir, MembersFolder))
	return len(found.Members) == 1 && len(found.Met) == 0 && len(lists) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist))
}

func identityPath(dir string) string { return filepath.Join(dir, IdentityFile) }

// ReadIncarnation returns the number of the last start of the member that a directory belongs to.
func ReadIncarnation(fsys vfs.FS, dir string) (uint64, error) {
	record, err := readIdentity(fsys, identityPath(dir))
	return record.Incarnation, err
}

func readIdentity(fsys vfs.FS, path string) (identityRecord, error) {
	var record identityRecord
	data, err := vfs.ReadSmall(fsys, path)
	if err != nil {
		return record, err
	}
	if err := json.Unmarshal(data, &record); err != nil {
		return record, &CorruptionError{File: path, Cause: "not JSON: " + err.Error()}
	}
	if record.damaged() {
		return record, &CorruptionError{File: path, Cause: "its checksum does not match"}
	}
	if record.Format == 1 {
		record.Ensemble = UnnamedEnsemble
	} else if record.Format != identityVersion {
		return record, fmt.Errorf("wal: %s has data format %d, this program reads %d; it was written by a newer understudy",
			path, record.Format, identityVersion)
	}
	return record, nil
}

// Ensemble is the id of the ensemble that the member has joined, UnnamedEnsemble, or 0 if it has
// joined none.
func (l *Log) Ensemble() uint64 { return l.ensemble.Load() }

// JoinEnsemble stores the ensemble's id, unless the directory already has one, or another goroutine is
// storing it.
func (l *Log) JoinEnsemble(id uint64) error {
	l.identity.Lock()
	before := l.identity.record.Ensemble
	if before > UnnamedEnsemble || id == before {
		l.identity.Unlock()
		return nil
	}
	l.identity.record.Ensemble = id
	l.identity.Unlock()
	if err := l.storeIdentity(); err != nil {
		l.identity.Lock()
		l.identity.record.Ensemble = before
		l.identity.Unlock()
		return fmt.Errorf("wal: storing the ensemble's id: %w", err)
	}
	l.ensemble.Store(id)
	return nil
}

// storeIdentity writes the record. It does not hold the record's lock in the meantime, so that
// readers do not wait for the disk.
func (l *Log) storeIdentity() error {
	l.storing.Lock()
	defer l.storing.Unlock()
	l.identity.Lock()
	record := l.identity.record
	l.identity.Unlock()
	return writeIdentity(l.fs, l.dir, record)
}

// Starts returns the last incarnations of this directory, the present one last.
func (l *Log) Starts() []uint64 { return l.identity.record.Starts }

// Met returns the last incarnation of another member that this one has met, 0 if it has met none.
func (l *Log) Met(member uint64) uint64 {
	l.identity.Lock()
	defer l.identity.Unlock()
	return l.identity.record.Met[member]
}

// Meet stores the incarnation of another member.
func (l *Log) Meet(member, incarnation uint64) error {
	l.identity.Lock()
	met := maps.Clone(l.identity.record.Met)
	if met == nil {
		met = map[uint64]uint64{}
	}
	met[member] = incarnation
	l.identity.record.Met = met
	l.identity.Unlock()
	return l.storeIdentity()
}

// Blank reports whether the directory has no entry of any ensemble. The member may have voted.
func (l *Log) Blank() bool { return l.Ensemble() == 0 && l.lastPosition() == entryID{} }

func writeIdentity(fsys vfs.FS, dir string, record identityRecord) error {
	record.Sum, record.HistorySum = record.sum(), sumOf(record.history)
	data, err := json.Marshal(record)
	if err != nil {
		return err
	}
	path := identityPath(dir)
	return replaceFile(fsys, path, func(f vfs.File) error {
		_, err := f.Write(append(data, '\n'))
		return err
	})
}

// replaceFile writes a file under a temporary name, syncs it, renames it and syncs the directory.
// After a crash, the old or the new file exists, and is complete.
func replaceFile(fsys vfs.FS, path string, write func(vfs.File) error) error {
	return replaceFileBy(fsys, path, ".tmp", write)
}

// replaceFileBy is replaceFile with a suffix for the temporary name, so that two goroutines can
// write the same file. The suffix must end in ".tmp".
func replaceFileBy(fsys vfs.FS, path, suffix string, write func(vfs.File) error) error {
	tmp := path + suffix
	f, err := fsys.Create(tmp)
	if err != nil {
		return err
	}
	err = write(f)
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = fsys.Rename(tmp, path)
	}
	if err != nil {
		_ = fsys.Remove(tmp)
		return err
	}
	return fsys.SyncDir(filepath.Dir(path))
}
