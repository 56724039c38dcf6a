package doctor

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/coordination/wal"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/record"
	"understudy/internal/tools/admin"
)

// DiagnoseData reads all segments in a broker's log directory and checks each batch. It changes nothing.
// Another directory must be that of a member of an ensemble.
// progress gets the number of bytes that are checked, and of all.
func DiagnoseData(dir string, progress func(done, total int64)) (Findings, error) {
	dir = filepath.Clean(dir)
	denied := findUnreadable(dir, 2)
	var found Findings
	_, err := os.Stat(filepath.Join(dir, "meta.properties"))
	switch {
	case slices.Contains(denied, dir):
		err = os.ErrPermission
	case err == nil, hasOnlyPartitions(dir):
		found, err = diagnoseLogs(dir, denied, progress)
	default:
		found, err = diagnoseMemberData(dir, denied)
	}
	if err != nil && len(denied) > 0 {
		return nil, fmt.Errorf("this user may not read %s: run doctor as the user of the server", admin.Some(denied))
	}
	links := checkBrokenLinks(dir)
	if len(links) > 0 && errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return slices.Concat(links, found, denied.check()).Sorted(), err
}

// segmentPattern matches the segments of a log directory.
var segmentPattern = filepath.Join("*-*", strings.Repeat("[0-9]", 20)+".log")

// hasOnlyPartitions recognizes a log directory that no broker has used yet, by the folders that were moved into it.
func hasOnlyPartitions(dir string) bool {
	return hasFiles(dir, segmentPattern) && !hasFiles(dir, "myid") && !wal.IsDirectory(vfs.OS(), dir)
}

func diagnoseLogs(dir string, denied unreadable, progress func(done, total int64)) (Findings, error) {
	ran := vfs.IsLocked(filepath.Join(dir, ".lock"))
	flushed, logs := readCheckpoint(dir, "recovery-point-offset-checkpoint"), map[string]*logOutline{}
	segments, err := filepath.Glob(filepath.Join(escapeGlob(dir), segmentPattern))
	if err != nil {
		return nil, err
	}
	var total, done int64
	for _, path := range segments {
		if info, err := os.Stat(path); err == nil {
			total += info.Size()
		}
	}
	var found Findings
	for i, path := range segments { // sorted, so the last segment of a partition is the active one
		progress(done, total)
		active := i == len(segments)-1 || filepath.Dir(segments[i+1]) != filepath.Dir(path)
		segment, damage := checkSegment(path)
		done += segment.size
		folder := filepath.Dir(path)
		log, known := logs[folder]
		if !known {
			log = &logOutline{}
			logs[folder] = log
		}
		log.add(segment, !known)
		log.unsure = log.unsure || damage != nil && (!active || !errors.Is(damage, errTorn))
		switch {
		case damage == nil, errors.Is(damage, os.ErrNotExist): // deleted since
		case errors.Is(damage, os.ErrPermission) && denied.within(path):
		case active && errors.Is(damage, errTorn):
			found.add(Note, fmt.Sprintf("%s ends with an incomplete write.", path), "Nothing to do: a running broker is writing, or it removes the rest when it starts.")
		default:
			found.add(Critical, fmt.Sprintf("%s is damaged: %v.", path, damage),
				"If other brokers have the partition, a broker of understudy repairs it by itself. Stop a broker of Apache, delete the directory of the partition, and start it: it copies the records from the others.")
		}
	}
	progress(total, total)
	return slices.Concat(found, checkOutlines(dir, logs, flushed, ran, denied), checkKeptAside(dir)), nil
}

// escapeGlob makes filepath.Glob take a directory literally.
func escapeGlob(dir string) string {
	return strings.NewReplacer("*", "[*]", "?", "[?]", "[", "[[]").Replace(dir)
}

var errTorn = errors.New("the file ends within a batch")

// checkSegment checks the batches of a segment until the first that is damaged.
func checkSegment(path string) (outline segmentOutline, damage error) {
	outline.base, _ = strconv.ParseInt(strings.TrimSuffix(filepath.Base(path), ".log"), 10, 64) // it has digits
	outline.next = outline.base
	file, err := os.Open(path)
	if err != nil {
		return outline, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return outline, err
	}
	size := info.Size()
	outline.size = size
	var batch []byte
	for at := int64(0); at < size; at += int64(len(batch)) {
		var header [record.LengthOverhead]byte
		if _, err := file.ReadAt(header[:], at); err != nil {
			return outline, tornOr(err)
		}
		if header == [record.LengthOverhead]byte{} { // space that was reserved, or that a crash left
			return outline, errTorn
		}
		length, err := record.PeekSize(header[:])
		if err != nil {
			return outline, fmt.Errorf("byte %d: %w", at, err)
		}
		if int64(length) > size-at {
			return outline, errTorn
		}
		batch = slices.Grow(batch[:0], length)[:length] // bounded: the file has so many bytes
		if _, err := file.ReadAt(batch, at); err != nil {
			return outline, tornOr(err)
		}
		if length < record.HeaderSize || record.Batch(batch).Magic() != record.CurrentMagic {
			outline.next = int64(binary.BigEndian.Uint64(batch)) + 1 // a message of an old format has its last offset
			continue
		}
		if err := record.Batch(batch).Check(); err != nil {
			return outline, fmt.Errorf("byte %d, offset %d: %w", at, record.Batch(batch).BaseOffset(), err)
		}
		first, next := int64(record.Batch(batch).BaseOffset()), int64(record.Batch(batch).LastOffset())+1
		outline.sparse = outline.sparse || first != outline.next || int64(record.Batch(batch).Count()) != next-first
		outline.next = next
	}
	return outline, nil
}

func tornOr(err error) error {
	if errors.Is(err, io.EOF) {
		return errTorn
	}
	return err
}
