package apache

import (
	"bytes"

	"understudy/internal/platform/vfs"
)

// headerBytes is the length of the header of a log, which ends with zeros.
const headerBytes = 16

// readLog reads a part of the log without the zeros after it. The server makes each part 64 MiB long,
// which can be all the memory that there is.
func readLog(fsys vfs.FS, path string) ([]byte, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	end := info.Size()
	for block := make([]byte, 64<<10); end > headerBytes; {
		from := max(end-int64(len(block)), headerBytes)
		read, err := f.ReadAt(block[:end-from], from)
		if int64(read) < end-from {
			return nil, err
		}
		if used := len(bytes.TrimRight(block[:read], "\x00")); used > 0 {
			end = from + int64(used)
			break
		}
		end = from
	}
	data := make([]byte, end)
	read, err := f.ReadAt(data, 0)
	if read == len(data) {
		err = nil
	}
	return data[:read], err
}
