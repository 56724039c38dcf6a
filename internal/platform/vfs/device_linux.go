package vfs

import (
	"fmt"

	"golang.org/x/sys/unix"
)

func (osFS) device(dir string) Device {
	var stat unix.Stat_t
	if unix.Stat(dir, &stat) != nil {
		return Device{}
	}
	return Device{fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(stat.Dev), unix.Minor(stat.Dev))}
}
