package wal

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/platform/vfs"
)

// MembersFolder is the folder with the latest list of members that this member knows to be agreed on,
// and with what its configuration said of them. A directory without it has the members of its identity.
const MembersFolder = "members"

const configuredFile = "configured"

// Members is what a directory knows of the ensemble's members.
type Members struct {
	// Identity is that of the last start. It has no Member if the directory is new.
	Identity Identity
	Ensemble uint64 // 0: it has not begun, or is a single server
	// Agreed is the list with the highest index that StoreMembers has stored, nil if there is none.
	Agreed []byte
	// Configured is what StoreConfigured has stored, nil if it has stored nothing.
	Configured []byte
}

// ReadMembers reads Agreed and Configured. It changes nothing.
func ReadMembers(fsys vfs.FS, dir string) (m Members, err error) {
	folder := filepath.Join(dir, MembersFolder)
	indexes, err := listMembers(fsys, folder)
	if errors.Is(err, fs.ErrNotExist) {
		return m, nil
	}
	if err == nil && len(indexes) > 0 {
		m.Agreed, err = readSummed(fsys, membersPath(dir, indexes[len(indexes)-1]))
	}
	if err != nil {
		return m, err
	}
	m.Configured, err = readSummed(fsys, filepath.Join(folder, configuredFile))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return m, err
}

func membersPath(dir string, index uint64) string {
	return filepath.Join(dir, MembersFolder, fmt.Sprintf("%016x", index))
}

// listMembers returns the indexes of the stored lists, ascending.
func listMembers(fsys vfs.FS, folder string) (indexes []uint64, err error) {
	entries, err := fsys.List(folder)
	for _, e := range entries {
		if index, err := strconv.ParseUint(e.Name(), 16, 64); err == nil && len(e.Name()) == 16 {
			indexes = append(indexes, index)
		}
	}
	slices.Sort(indexes)
	return indexes, err
}

// StoreMembers makes a list of members durable, which an entry of the log has made. Goroutines may store
// different lists at the same time; the one with the highest index counts. by keeps two that store the
// same list apart.
func (l *Log) StoreMembers(index uint64, list []byte, by string) error {
	err := l.storeInMembers(membersPath(l.dir, index), list, by)
	if err != nil {
		return fmt.Errorf("wal: storing the list of members of entry %d: %w", index, err)
	}
	indexes, err := listMembers(l.fs, filepath.Join(l.dir, MembersFolder))
	for _, older := range indexes {
		if older < index {
			if err := l.fs.Remove(membersPath(l.dir, older)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return err
}

// StoreConfigured makes durable what the configuration says of the members.
func (l *Log) StoreConfigured(text []byte) error {
	return l.storeInMembers(filepath.Join(l.dir, MembersFolder, configuredFile), text, "")
}

func (l *Log) storeInMembers(path string, text []byte, by string) error {
	folder := filepath.Dir(path)
	if _, err := l.fs.Stat(folder); err != nil {
		if err := errors.Join(l.fs.MkdirAll(folder), l.fs.SyncDir(l.dir)); err != nil {
			return err
		}
	}
	return replaceFileBy(l.fs, path, by+".tmp", func(f vfs.File) error {
		_, err := fmt.Fprintf(f, "%08x %s\n", crc32.Checksum(text, castagnoli), text)
		return err
	})
}

func readSummed(fsys vfs.FS, path string) ([]byte, error) {
	data, err := vfs.ReadSmall(fsys, path)
	if err != nil {
		return nil, err
	}
	sum, text, _ := bytes.Cut(bytes.TrimSuffix(data, []byte("\n")), []byte(" "))
	if string(sum) != fmt.Sprintf("%08x", crc32.Checksum(text, castagnoli)) {
		return nil, &CorruptionError{File: path, Cause: "its checksum does not match"}
	}
	return text, nil
}

func (l *Log) admit(admit func(Members) (Members, error), c claim) error {
	members, err := ReadMembers(l.fs, l.dir)
	if err != nil {
		return err
	}
	members.Identity, members.Ensemble = c.before, c.record.Ensemble
	store, err := admit(members)
	if err == nil && store.Agreed != nil {
		err = l.StoreMembers(0, store.Agreed, "")
	}
	if err == nil && store.Configured != nil {
		err = l.StoreConfigured(store.Configured)
	}
	return err
}

// UseMembers sets the list of members for raft.
func (l *Log) UseMembers(list *pb.ConfState) { l.members.Store(list) }

// MembersEntry is the last entry of the log that changes the members, or is where one was that has been
// replaced; 0 if there is none.
func (l *Log) MembersEntry() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.membersEntry
}
