package member

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"strings"

	"understudy/internal/coordination/apache"
	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/vfs"
)

// A server has one source of truth: its own data. Only if it has none, it begins with the data of
// another server, if there is such data next to its own. What it began with may stay there. Anything
// else that appears there later, or changes, stops the start: the operator has to say which data counts.

const (
	// importFolder, in the dataDir of a new member, has the state that its ensemble begins with: a copy
	// of another dataDir, of a member or of Apache ZooKeeper. One member needs it; the others copy
	// the state. Without it, members continue with the files that Apache ZooKeeper has left in dataDir.
	importFolder = "import"
	// backupFile, which is empty, is in importFolder if Restore has filled that.
	backupFile = "understudy-backup"
	// beginningFile has the sources that were in the dataDir when the server began, by their place.
	beginningFile = "understudy-beginning.json"
	// copyFrom is in beginningFile if the server must not begin without the state of another member.
	copyFrom = "copy"
	// firstStart is in beginningFile if the operator has said that no listed member has data.
	firstStart = "empty"
)

// source is data of another server that this one could begin with.
type source struct {
	place string // its folder in dataDir
	until string // how far it goes; it changes when a server writes more
	load  func() (*znode.Machine, error)
}

// firstState reads what a server without data begins with; nil is an empty tree.
func (c *Config) firstState() (*znode.Machine, error) {
	sources, err := c.sources()
	if err == nil {
		err = c.noteSources(sources)
	}
	if err != nil {
		return nil, err
	}
	chosen := len(sources) > 0 && sources[0].place == importFolder
	if noted, _ := c.notedSources(); noted[copyFrom] != "" && !chosen {
		return nil, ensemble.ErrCopyFirst
	}
	if len(sources) == 0 {
		return nil, nil
	}
	machine, err := sources[0].load()
	if err == nil && chosen && c.importsCopy() {
		machine.MarkCopied()
	}
	return machine, err
}

// importsCopy reports whether the folder import has a clone or a backup, and not the files of a migration.
func (c *Config) importsCopy() bool {
	fsys, folder := cmp.Or(c.FS, vfs.OS()), filepath.Join(c.DataDir, importFolder)
	_, err := fsys.Stat(filepath.Join(folder, backupFile))
	return err == nil || wal.IsDirectory(fsys, folder)
}

// beganWith reports whether an ensemble began with a state, as it is or marked as a copy. It changes the state.
func beganWith(id uint64, machine *znode.Machine) bool {
	unmarked := machine.Checksum()
	machine.MarkCopied()
	return ensemble.BeganWith(id, unmarked) || ensemble.BeganWith(id, machine.Checksum())
}

// found reports whether firstState was found and not chosen: the members of an ensemble of Apache
// ZooKeeper have the data of their server, and not all of them the latest.
func (c *Config) found() (epoch uint64, found bool) {
	sources, err := c.sources()
	if err != nil || len(sources) == 0 || sources[0].place == importFolder {
		return 0, false
	}
	return apache.Epoch(cmp.Or(c.FS, vfs.OS()), c.DataDir), true
}

// checkSources returns an error if there is other data than this server began with. id is that of its
// ensemble.
func (c *Config) checkSources(id uint64) error {
	sources, err := c.sources()
	if err != nil {
		return err
	}
	noted, known := c.notedSources()
	changed := !known
	for _, s := range sources {
		if noted[s.place] == s.until {
			continue
		}
		changed = true
		if !known && s.place != importFolder && len(c.Members) > 1 {
			continue // from before this file: the member's own version-2 was not imported
		}
		machine, err := s.load()
		if err == nil && beganWith(id, machine) {
			continue
		}
		return fmt.Errorf("%s has this server's own data, and %s has other data, up to %s. To continue with the server's own data, move %s away. "+
			"To begin again with the other data, stop all members, and run on each: understudy coordinator new-ensemble "+
			"import", c.DataDir, filepath.Join(c.DataDir, s.place), s.until, s.place)
	}
	if changed {
		return c.noteSources(sources)
	}
	return nil
}

// sources finds the data of other servers. The first one counts.
func (c *Config) sources() (found []source, err error) {
	fsys, folder := cmp.Or(c.FS, vfs.OS()), filepath.Join(c.DataDir, importFolder)
	if entries, err := fsys.List(folder); err == nil {
		s, err := c.copied(fsys, folder, entries)
		if err != nil {
			return nil, err
		}
		found = append(found, s)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if logs := cmp.Or(c.LogDir, c.DataDir); apache.Has(fsys, c.DataDir) || apache.Has(fsys, logs) {
		s, err := c.ofApache(fsys, c.DataDir, logs)
		if err != nil {
			return nil, err
		}
		found = append(found, s)
	}
	return found, nil
}

// copied recognises what is in the folder import.
func (c *Config) copied(fsys vfs.FS, folder string, entries []fs.DirEntry) (source, error) {
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
		if e.Type()&fs.ModeSymlink != 0 {
			return source{}, fmt.Errorf("%s is a symbolic link, which leads to other data on this machine than where it was "+
				"copied: copy the directory again with cp -rL", filepath.Join(folder, e.Name()))
		}
	}
	if wal.IsDirectory(fsys, folder) {
		incarnation, err := wal.ReadIncarnation(fsys, folder)
		return source{importFolder, fmt.Sprint("start ", incarnation), func() (*znode.Machine, error) { return ensemble.ReadState(fsys, folder) }}, err
	}
	if apache.Has(fsys, folder) {
		s, err := c.ofApache(fsys, folder, folder)
		s.place = importFolder
		return s, err
	}
	return source{}, fmt.Errorf("%s has neither a coordinator's understudy-coordinator.json nor the files of Apache "+
		"ZooKeeper in a folder version-2; it contains: %s. "+
		"Copy the content of the old dataDir into it, or remove it to begin without", folder, cmp.Or(strings.Join(names, ", "), "nothing"))
}

func (c *Config) ofApache(fsys vfs.FS, dataDir, logDir string) (source, error) {
	last, err := apache.Last(fsys, dataDir, logDir)
	load := func() (*znode.Machine, error) { return apache.Load(fsys, dataDir, logDir, c.TrustEmpty) }
	return source{"version-2", fmt.Sprintf("transaction %#x", int64(last)), load}, err
}

// notedSources reads beginningFile. known is false if there is none: the directory is older than that.
func (c *Config) notedSources() (noted map[string]string, known bool) {
	data, err := vfs.ReadSmall(cmp.Or(c.FS, vfs.OS()), filepath.Join(c.DataDir, beginningFile))
	return noted, err == nil && json.Unmarshal(data, &noted) == nil
}

// noteSources writes beginningFile. It is not synced: a start without it compares the data itself.
func (c *Config) noteSources(sources []source) error {
	noted := map[string]string{}
	for _, s := range sources {
		noted[s.place] = s.until
	}
	before, known := c.notedSources()
	for _, word := range []string{copyFrom, firstStart} {
		if before[word] != "" {
			noted[word] = before[word]
		}
	}
	if known && maps.Equal(before, noted) {
		return nil
	}
	return c.note(noted)
}

func (c *Config) note(noted map[string]string) error {
	data, err := json.Marshal(noted)
	if err != nil {
		return err
	}
	file, err := cmp.Or(c.FS, vfs.OS()).Create(filepath.Join(c.DataDir, beginningFile))
	if err != nil {
		return err
	}
	_, err = file.Write(append(data, '\n'))
	return errors.Join(err, file.Close())
}
