package vfs

import (
	"bytes"
	"syscall"
	"testing"
)

func TestBallastMakesRoomOnAFullVolume(t *testing.T) {
	mem := NewMem()
	mem.SetCapacity("/data", 1<<20)
	if err := mem.MkdirAll("/data"); err != nil {
		t.Fatal(err)
	}
	if err := NewBallast(mem, "/data").Resize(256 << 10); err != nil {
		t.Fatal(err)
	}
	if n, err := must[File](t)(mem.Create("/data/other")).Write(make([]byte, 1<<20)); !IsFull(err) || n != 768<<10 {
		t.Fatalf("wrote %d bytes: %v", n, err)
	}

	ballast := NewBallast(mem, "/data") // of the next process
	fsys := WithBallast(mem, ballast)
	file, content := must[File](t)(fsys.Create("/data/file")), bytes.Repeat([]byte("0123456789"), 1000)
	for rest := content; len(rest) > 0; rest = rest[2500:] {
		if _, err := file.Write(rest[:2500]); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(readFile(t, fsys, "/data/file"), content) {
		t.Error("the content differs")
	}
	held := ballast.Held()
	if _, err := file.WriteAt(make([]byte, 200<<10), 0); !IsFull(err) || ballast.Held() != held {
		t.Errorf("a large write left %d of %d bytes: %v", ballast.Held(), held, err)
	}
	if err := ballast.Resize(256 << 10); !IsFull(err) || ballast.Held() != held {
		t.Errorf("%d bytes on a full volume, %d before: %v", ballast.Held(), held, err)
	}
}

func TestAnFsyncWithoutRoomIsFinal(t *testing.T) {
	syncs := 0
	fsys := WithBallast(WithFaults(NewMem(), func(op Operation, _ string) error {
		if op != OpSync {
			return nil
		}
		syncs++
		return syscall.ENOSPC
	}))
	if err := must[File](t)(fsys.Create("/file")).Sync(); err == nil || IsFull(err) || syncs != 1 {
		t.Errorf("%d fsyncs: %v", syncs, err)
	}
}
