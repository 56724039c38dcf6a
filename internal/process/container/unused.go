package container

import (
	"cmp"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"understudy/internal/process/config"
)

// Files that were written for an image which this package does not know mount their volumes elsewhere.
// The checks here keep a container from overlooking them in silence.

// notForData are the folders in which the engine mounts its own files, and users their settings.
var notForData = []string{"/conf/", "/dev/", "/etc/", "/mnt/location/", "/mnt/shared/config/", "/proc/", "/run/", "/sys/", "/var/run/"}

// workDir is where the commands of the image begin.
const workDir = "/home/appuser"

// defaultFolders get the data if no setting names another folder.
var defaultFolders = []string{kafkaDataDir, officialData, confluentData, bitnamiKafka + "/data", bitnamiZooKeeper + "/data"}

// data returns the key for the folders of the container's main server, these folders, and the test for its data.
func (p *Plan) data() (key string, folders []string, hasData func(fs.FS, string) bool) {
	if p.Broker != nil {
		return "log.dirs", items(cmp.Or(p.Broker["log.dirs"], p.Broker["log.dir"])), hasRecords
	}
	return "dataDir", []string{p.Member["dataDir"]}, hasZnodes
}

// checkUnusedVolumes adds a warning if the data of a server are on no volume of the user, who has mounted one that could
// take them. It returns an error if such a volume has data, and the server would begin empty in a default folder.
func checkUnusedVolumes(plan *Plan, files fs.FS) error {
	key, folders, hasData := plan.data()
	volumes := dataVolumes(files)
	for _, folder := range folders {
		if folder != "" && !path.IsAbs(folder) {
			folder = path.Join(workDir, folder)
		}
		if folder == "" || len(volumes) == 0 || outlivesContainer(files, folder) {
			continue
		}
		if slices.Contains(defaultFolders, folder) && !hasData(files, folder) {
			if found := findData(files, volumes, hasData); found != "" {
				return fmt.Errorf("there are data in %s, but the server would begin empty in %s: mount that folder there, "+
					"or name it as %s; to begin empty, mount a new volume there", found, folder, key)
			}
		}
		if !slices.ContainsFunc(plan.Warnings, func(w config.Warning) bool { return w.Key == key && w.Value == folder }) {
			plan.Warnings = append(plan.Warnings, config.Warning{Key: key, Value: folder, Message: "is on none of your volumes (" +
				strings.Join(volumes, ", ") + "), so its data end with the container; mount a volume at exactly this folder"})
		}
	}
	return nil
}

// dataVolumes returns the folders that the user has mounted, and that could be meant for data.
func dataVolumes(files fs.FS) (volumes []string) {
	for _, m := range mounts(files) {
		info, err := fs.Stat(files, strings.Trim(m.point, "/"))
		mayBeFolder := err != nil || info.IsDir()
		if !m.anonymous && !m.readOnly && !hasPrefix(m.point, notForData) && mayBeFolder {
			volumes = append(volumes, path.Clean(m.point))
		}
	}
	return volumes
}

// outlivesContainer is like onVolume, but a volume that the image declares hides the user's one above it.
func outlivesContainer(files fs.FS, folder string) bool {
	nearest := mount{anonymous: true}
	for _, m := range mounts(files) {
		if strings.HasPrefix(folder+"/", m.point) && len(m.point) >= len(nearest.point) {
			nearest = m
		}
	}
	return !nearest.anonymous
}

// findData returns a volume that has data, or such a folder directly in a volume, or "".
func findData(files fs.FS, volumes []string, hasData func(fs.FS, string) bool) string {
	for _, volume := range volumes {
		if hasData(files, volume) {
			return volume
		}
		entries, _ := fs.ReadDir(files, volume[1:]) // a server could not use a folder that cannot be read
		for _, entry := range entries {
			if folder := path.Join(volume, entry.Name()); entry.IsDir() && hasData(files, folder) {
				return folder
			}
		}
	}
	return ""
}
