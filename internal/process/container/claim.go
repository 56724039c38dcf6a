package container

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// claimVariable names the folder of a volume that no other server uses. The Helm chart sets it.
const claimVariable = "UNDERSTUDY_OWN_VOLUME"

// checkClaim fails if the server's own volume has data in a folder that its settings do not name. The server would
// continue without them and reuse their offsets, and a return to the old settings would drop what it has written since.
func checkClaim(plan *Plan, claim string, files fs.FS) error {
	if claim == "" {
		return nil
	}
	key, named, hasData := plan.data()
	for i, folder := range named {
		named[i] = path.Clean(folder)
	}
	if plan.Broker == nil {
		hasData = hasOurZnodes
	}
	return fs.WalkDir(files, strings.TrimPrefix(path.Clean(claim), "/"), func(name string, entry fs.DirEntry, err error) error {
		folder := "/" + name
		switch {
		case err != nil || !entry.IsDir():
			return nil //nolint:nilerr // no server has used a folder that it cannot read, such as lost+found
		case plan.Broker == nil && hasPrefix(entry.Name(), []string{"import", "replaced-"}): // see member.Restore
			return fs.SkipDir
		case !hasData(files, folder):
			return nil
		case slices.Contains(named, folder) || plan.Broker != nil && !hasPartitions(files, folder):
			return fs.SkipDir
		}
		return fmt.Errorf("there are data in %s, which %s does not name: name that folder again, as by `helm rollback`; "+
			"to abandon its data, set the variable %s to an empty text", folder, key, claimVariable)
	})
}

// hasPartitions reports whether a log directory has a folder TOPIC-NUMBER.
func hasPartitions(files fs.FS, folder string) bool {
	entries, _ := fs.ReadDir(files, folder[1:]) // the caller has found a file in it
	return slices.ContainsFunc(entries, func(entry fs.DirEntry) bool {
		rest := strings.TrimRight(entry.Name(), "0123456789")
		return entry.IsDir() && rest != entry.Name() && strings.HasSuffix(rest, "-")
	})
}
