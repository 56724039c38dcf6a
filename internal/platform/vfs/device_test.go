package vfs

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestDeviceWork(t *testing.T) {
	const beforeDiscards = " 1750075   466910 552399466  7704009  6972693   997437 1512059920 47511242        0  3406008 62185933"
	const busy = 3406008 * time.Millisecond
	for text, want := range map[string]DeviceWork{
		beforeDiscards + "  1054272      351 1777372280  5029261  1796123  1941420\n": {(1512059920 + 1777372280) * 512, busy},
		beforeDiscards + "\n": {1512059920 * 512, busy},
		"no numbers":          {},
	} {
		device := Device{filepath.Join(t.TempDir(), "stat")}
		if err := os.WriteFile(device.statistics, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := device.Work(); got != want {
			t.Errorf("%q: %+v, want %+v", text, got, want)
		}
	}
}
