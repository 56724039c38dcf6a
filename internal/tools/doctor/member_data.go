package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"understudy/internal/coordination/apache"
	"understudy/internal/coordination/wal"
	"understudy/internal/platform/vfs"
)

// diagnoseMemberData reads the log and the snapshots in a member's dataDir. It changes nothing.
func diagnoseMemberData(dir string, denied unreadable) (Findings, error) {
	var found Findings
	report := func(path string, damage error) {
		if errors.Is(damage, fs.ErrPermission) && denied.within(path) {
			return
		}
		found.add(Critical, fmt.Sprintf("%s is damaged: %v.", path, damage),
			"If all other members run, start this one with an empty dataDir that has only myid: it copies their state. Otherwise restore a backup.")
	}
	reportFile := func(file *wal.CorruptionError) { report(file.File, fmt.Errorf("byte %d: %s", file.Offset, file.Cause)) }
	isOurs := wal.IsDirectory(vfs.OS(), dir)
	if isOurs {
		damaged, err := wal.Check(vfs.OS(), dir)
		for _, file := range damaged {
			reportFile(file)
		}
		if err != nil || len(found) > 0 {
			return found, err
		}
	}
	err := wal.Rehearse(vfs.OS(), dir)
	if file, isDamage := errors.AsType[*wal.CorruptionError](err); isDamage {
		reportFile(file)
	} else if err != nil && !errors.As(err, new(*fs.PathError)) { // other checks name the files that cannot be read
		found.addRefusal(err)
	}
	if isOurs || len(found) > 0 {
		return found, nil
	}
	if imported := filepath.Join(dir, "import"); apache.Has(vfs.OS(), imported) { // a restored backup, until the next start
		dir = imported
	}
	if !apache.Has(vfs.OS(), dir) && len(denied) == 0 && hasFiles(dir, "myid", "replaced-*") {
		found.add(Note, dir+" has no data of a coordinator yet.", "It gets them when the coordinator starts.")
		return found, nil
	}
	if !apache.Has(vfs.OS(), dir) {
		return nil, fmt.Errorf("%s is no log directory of a broker (log.dirs), and no dataDir of a coordinator", dir)
	}
	err = apache.Check(vfs.OS(), dir, report)
	return found, err
}
