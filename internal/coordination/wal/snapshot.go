package wal

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"understudy/internal/platform/vfs"
)

const (
	snapshotMagic   = "USTDYSNP"
	snapshotVersion = 1
	snapshotHeader  = 28
	snapshotTrailer = 12
	snapshotSuffix  = ".snapshot"
)

// SnapshotID identifies a snapshot by the last entry that it includes.
type SnapshotID struct{ Index, Term uint64 }

// snapshots are the snapshot files of a data directory. Their methods may run at the same time as
// Append.
type snapshots struct {
	fs     vfs.FS
	dir    string
	found  SnapshotID // at the start, when its file was checked
	newest struct {
		sync.Mutex
		id SnapshotID
	}
}

// NewestSnapshot is the newest one on disk; Index 0 if there is none.
func (s *snapshots) NewestSnapshot() SnapshotID {
	s.newest.Lock()
	defer s.newest.Unlock()
	return s.newest.id
}

// SaveSnapshot stores a snapshot. write writes the tree after the entry id.
func (s *snapshots) SaveSnapshot(id SnapshotID, write func(io.Writer) error) error {
	err := replaceFile(s.fs, s.snapshotPath(id.Index), func(f vfs.File) error {
		out := newSnapshotWriter(&vfs.GradualWriter{File: f}, id)
		if err := write(out); err != nil {
			return err
		}
		return out.finish()
	})
	if err != nil {
		return fmt.Errorf("wal: saving the snapshot at entry %d: %w", id.Index, err)
	}
	return s.adoptSnapshot(id)
}

// ReceiveSnapshot stores and checks the file of another member's snapshot, which SnapshotFile has
// returned there. The snapshot is not used before InstallSnapshot.
func (s *snapshots) ReceiveSnapshot(id SnapshotID, size int64, r io.Reader) error {
	err := replaceFileBy(s.fs, s.snapshotPath(id.Index), ".received.tmp", func(f vfs.File) error {
		if _, err := io.CopyN(writerOnly{f}, r, size); err != nil {
			return err
		}
		got, err := verifySnapshot(f, s.snapshotPath(id.Index))
		if err == nil && got != id {
			err = fmt.Errorf("it is of entry %d term %d, not of the announced entry %d term %d", got.Index, got.Term, id.Index, id.Term)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("wal: receiving the snapshot at entry %d: %w", id.Index, err)
	}
	return nil
}

// writerOnly hides all methods except Write.
type writerOnly struct{ io.Writer }

// adoptSnapshot makes id the newest snapshot, and removes the older files. A file that is being
// sent can be read until it is closed.
func (s *snapshots) adoptSnapshot(id SnapshotID) error {
	s.newest.Lock()
	if id.Index > s.newest.id.Index {
		s.newest.id = id
	}
	newest := s.newest.id.Index
	s.newest.Unlock()
	indexes, err := s.listSnapshots()
	if err != nil {
		return err
	}
	for _, index := range indexes {
		if index < newest {
			err := vfs.RemoveGradually(s.fs, s.snapshotPath(index))
			if err != nil && !errors.Is(err, fs.ErrNotExist) { // two goroutines may remove the same file
				return err
			}
		}
	}
	return nil
}

// findSnapshot selects the newest snapshot that is not damaged. It returns the damaged ones that
// are newer.
func (s *snapshots) findSnapshot() (damaged []damagedSnapshot, err error) {
	indexes, err := s.listSnapshots()
	if err != nil {
		return nil, err
	}
	for _, index := range slices.Backward(indexes) {
		id, err := s.checkSnapshot(index)
		switch {
		case err == nil:
			s.newest.id, s.found = id, id
			return damaged, nil
		case !errors.Is(err, ErrCorrupt):
			return nil, err
		}
		damaged = append(damaged, damagedSnapshot{index, err})
	}
	return damaged, nil
}

type damagedSnapshot struct {
	index uint64
	cause error
}

func (s *snapshots) checkSnapshot(index uint64) (SnapshotID, error) {
	path := s.snapshotPath(index)
	f, err := s.fs.Open(path)
	if err != nil {
		return SnapshotID{}, err
	}
	defer f.Close()
	id, err := verifySnapshot(f, path)
	if err == nil && id.Index != index {
		err = &CorruptionError{File: path, Cause: fmt.Sprintf("it is of entry %d", id.Index)}
	}
	return id, err
}

// SnapshotFile opens a snapshot's file for sending.
func (s *snapshots) SnapshotFile(id SnapshotID) (io.ReadCloser, int64, error) {
	f, err := s.fs.Open(s.snapshotPath(id.Index))
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil {
		_ = f.Close()
		return nil, 0, err
	}
	return fileReader{io.NewSectionReader(f, 0, info.Size()), f}, info.Size(), nil
}

// CheckSnapshot reads and checks a snapshot's file. The error is ErrCorrupt if the file is damaged.
func (s *snapshots) CheckSnapshot(id SnapshotID) error {
	_, err := s.checkSnapshot(id.Index)
	return err
}

// ReadSnapshot checks a snapshot's file, unless Open has done that, and opens its body, which
// SaveSnapshot's write has written.
func (s *snapshots) ReadSnapshot(id SnapshotID) (io.ReadCloser, error) {
	path := s.snapshotPath(id.Index)
	f, err := s.fs.Open(path)
	if err != nil {
		return nil, err
	}
	got := s.found
	if got != id {
		got, err = verifySnapshot(f, path)
	}
	if err == nil && got != id {
		err = &CorruptionError{File: path, Cause: fmt.Sprintf("it is of entry %d term %d, not of entry %d term %d", got.Index, got.Term, id.Index, id.Term)}
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	body := io.NewSectionReader(f, snapshotHeader, info.Size()-snapshotHeader-snapshotTrailer)
	return fileReader{body, f}, nil
}

type fileReader struct {
	io.Reader
	io.Closer
}

func (s *snapshots) snapshotPath(index uint64) string {
	return filepath.Join(s.dir, "snapshot", fmt.Sprintf("%016x%s", index, snapshotSuffix))
}

// listSnapshots returns the indexes of the snapshot files, ascending.
func (s *snapshots) listSnapshots() ([]uint64, error) {
	entries, err := s.fs.List(filepath.Join(s.dir, "snapshot"))
	if err != nil {
		return nil, err
	}
	var indexes []uint64
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), snapshotSuffix)
		if !ok {
			continue
		}
		if index, err := strconv.ParseUint(name, 16, 64); err == nil {
			indexes = append(indexes, index)
		}
	}
	slices.Sort(indexes)
	return indexes, nil
}

// snapshotWriter writes a header before the body, and length and checksum after it.
type snapshotWriter struct {
	out  *bufio.Writer
	sum  hash.Hash32
	body uint64
	err  error
}

func newSnapshotWriter(w io.Writer, id SnapshotID) *snapshotWriter {
	s := &snapshotWriter{sum: crc32.New(castagnoli)}
	s.out = bufio.NewWriterSize(io.MultiWriter(w, s.sum), 256<<10)
	header := append([]byte(nil), snapshotMagic...)
	header = binary.LittleEndian.AppendUint32(header, snapshotVersion)
	header = binary.LittleEndian.AppendUint64(header, id.Index)
	header = binary.LittleEndian.AppendUint64(header, id.Term)
	_, s.err = s.out.Write(header)
	return s
}

func (s *snapshotWriter) Write(p []byte) (int, error) {
	if s.err != nil {
		return 0, s.err
	}
	s.body += uint64(len(p))
	return s.out.Write(p)
}

func (s *snapshotWriter) finish() error {
	var trailer [snapshotTrailer]byte
	binary.LittleEndian.PutUint64(trailer[:], s.body)
	if _, err := s.out.Write(trailer[:8]); err != nil {
		return err
	}
	if err := s.out.Flush(); err != nil { // the checksum now includes everything before it
		return err
	}
	binary.LittleEndian.PutUint32(trailer[8:], s.sum.Sum32())
	if _, err := s.out.Write(trailer[8:]); err != nil {
		return err
	}
	return s.out.Flush()
}

// verifySnapshot reads a whole snapshot file and checks it.
func verifySnapshot(f vfs.File, path string) (SnapshotID, error) {
	info, err := f.Stat()
	if err != nil {
		return SnapshotID{}, err
	}
	size := info.Size()
	if size < snapshotHeader+snapshotTrailer {
		return SnapshotID{}, &CorruptionError{File: path, Offset: size, Cause: "the snapshot is cut off"}
	}
	var header [snapshotHeader]byte
	if _, err := f.ReadAt(header[:], 0); err != nil {
		return SnapshotID{}, err
	}
	if string(header[:8]) != snapshotMagic {
		return SnapshotID{}, &CorruptionError{File: path, Cause: "not a snapshot of ours"}
	}
	sum := crc32.New(castagnoli)
	if _, err := io.CopyBuffer(sum, io.NewSectionReader(f, 0, size-4), make([]byte, 256<<10)); err != nil {
		return SnapshotID{}, err
	}
	var trailer [snapshotTrailer]byte
	if _, err := f.ReadAt(trailer[:], size-snapshotTrailer); err != nil && !errors.Is(err, io.EOF) {
		return SnapshotID{}, err
	}
	if sum.Sum32() != binary.LittleEndian.Uint32(trailer[8:]) {
		return SnapshotID{}, &CorruptionError{File: path, Cause: "the snapshot's checksum does not match"}
	}
	// After the checksum: a flipped bit is no newer version.
	if v := binary.LittleEndian.Uint32(header[8:]); v != snapshotVersion {
		return SnapshotID{}, fmt.Errorf("wal: %s has snapshot format version %d, this program reads %d; it was written by a "+
			"newer understudy", path, v, snapshotVersion)
	}
	if body := binary.LittleEndian.Uint64(trailer[:]); body != uint64(size-snapshotHeader-snapshotTrailer) {
		return SnapshotID{}, &CorruptionError{File: path, Cause: "the snapshot's length does not match"}
	}
	return SnapshotID{binary.LittleEndian.Uint64(header[12:]), binary.LittleEndian.Uint64(header[20:])}, nil
}
