package vfs

import (
	"os"
	"strconv"
	"strings"
	"time"
)

// DeviceWork is what a block device has done since the machine started, for all processes.
type DeviceWork struct {
	Bytes int64         // written or discarded
	Busy  time.Duration // the time with requests in progress
}

// Device is the block device below a directory. The zero value is an unknown one.
type Device struct{ statistics string }

// DeviceOf asks the file system, so it waits while that hangs.
func DeviceOf(dir string) Device {
	if devices, ok := FS(osFS{}).(interface{ device(dir string) Device }); ok {
		return devices.device(dir)
	}
	return Device{}
}

// Work never waits for the device. It returns zeros if Linux has no figures, as for NFS and ZFS.
func (d Device) Work() DeviceWork {
	// The fields are in Linux's Documentation/block/stat.rst.
	const sectorsWritten, busyMs, sectorsDiscarded, sectorSize = 6, 9, 13, 512
	data, err := os.ReadFile(d.statistics)
	if err != nil {
		return DeviceWork{}
	}
	var numbers [sectorsDiscarded + 1]int64
	fields := strings.Fields(string(data))
	for i := range min(len(fields), len(numbers)) {
		if numbers[i], err = strconv.ParseInt(fields[i], 10, 64); err != nil {
			return DeviceWork{}
		}
	}
	return DeviceWork{
		Bytes: (numbers[sectorsWritten] + numbers[sectorsDiscarded]) * sectorSize,
		Busy:  time.Duration(numbers[busyMs]) * time.Millisecond,
	}
}
