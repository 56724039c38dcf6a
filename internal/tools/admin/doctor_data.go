package admin

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"understudy/internal/streaming/record"
)

// DiagnoseData reads all segments in a broker's log directory and checks each batch. It changes nothing.
// Another directory must be that of a member of an ensemble.
// progress gets the number of bytes that are checked, and of all.
func DiagnoseData(dir string, progress func(done, total int64)) (Findings, error) {
	if _, err := os.Stat(filepath.Join(dir, "meta.properties")); err != nil {
		return diagnoseMemberData(dir)
	}
	segments, err := filepath.Glob(filepath.Join(escapeGlob(dir), "*-*", strings.Repeat("[0-9]", 20)+".log"))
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
		size, damage := checkSegment(path)
		done += size
		switch {
		case damage == nil, errors.Is(damage, os.ErrNotExist): // deleted since
		case active && errors.Is(damage, errTorn):
			found.add(Note, fmt.Sprintf("%s ends with an incomplete write.", path), "Nothing to do: a running broker is writing, or it removes the rest when it starts.")
		default:
			found.add(Critical, fmt.Sprintf("%s is damaged: %v.", path, damage),
				"If other brokers have the partition, a broker of understudy repairs it by itself. Stop a broker of Apache, delete the directory of the partition, and start it: it copies the records from the others.")
		}
	}
	progress(total, total)
	return found.Sorted(), nil
}

// escapeGlob makes filepath.Glob take a directory literally.
func escapeGlob(dir string) string {
	return strings.NewReplacer("*", "[*]", "?", "[?]", "[", "[[]").Replace(dir)
}

var errTorn = errors.New("the file ends within a batch")

// checkSegment checks the batches of a segment until the first that is damaged. It returns the size of
// the file.
func checkSegment(path string) (size int64, damage error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return 0, err
	}
	size = info.Size()
	var batch []byte
	for at := int64(0); at < size; at += int64(len(batch)) {
		var header [record.LengthOverhead]byte
		if _, err := file.ReadAt(header[:], at); err != nil {
			return size, tornOr(err)
		}
		if header == [record.LengthOverhead]byte{} { // space that was reserved, or that a crash left
			return size, errTorn
		}
		length, err := record.PeekSize(header[:])
		if err != nil {
			return size, fmt.Errorf("byte %d: %w", at, err)
		}
		if int64(length) > size-at {
			return size, errTorn
		}
		batch = slices.Grow(batch[:0], length)[:length] // bounded: the file has so many bytes
		if _, err := file.ReadAt(batch, at); err != nil {
			return size, tornOr(err)
		}
		if length < record.HeaderSize || record.Batch(batch).Magic() != record.CurrentMagic {
			continue // a message of an old format
		}
		if err := record.Batch(batch).Check(); err != nil {
			return size, fmt.Errorf("byte %d, offset %d: %w", at, record.Batch(batch).BaseOffset(), err)
		}
	}
	return size, nil
}

func tornOr(err error) error {
	if errors.Is(err, io.EOF) {
		return errTorn
	}
	return err
}
