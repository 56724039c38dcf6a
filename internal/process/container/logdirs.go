package container

import (
	"cmp"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"understudy/internal/process/config"
)

// apacheDefaults are where apache/kafka keeps records unless a key says otherwise: without any setting, and with some.
var apacheDefaults = []string{"/tmp/kraft-combined-logs", "/tmp/kafka-logs"}

// chooseLogDirs decides where the records are if apache/kafka and cp-kafka differ: only the first obeys KAFKA_LOG_DIR,
// and their defaults differ. The records show which image was meant, and then the volumes.
func chooseLogDirs(values, environment map[string]string, files fs.FS) (warnings []config.Warning, err error) {
	usual, named := hasRecords(files, kafkaDataDir), path.Clean(values["log.dir"])
	switch {
	case values["log.dirs"] != "" || named == kafkaDataDir:
	case values["log.dir"] == "":
		meant := func(folder string) bool {
			return hasRecords(files, folder) || isVolume(files, folder) && !onVolume(files, kafkaDataDir)
		}
		if i := slices.IndexFunc(apacheDefaults, meant); i >= 0 && !usual {
			values["log.dirs"] = apacheDefaults[i]
		}
	case environment["KAFKA_LOG_DIR"] == "":
	case usual && hasRecords(files, named):
		return nil, fmt.Errorf("there are records in %s and in KAFKA_LOG_DIR=%s: name the right folder in KAFKA_LOG_DIRS", kafkaDataDir, named)
	case usual || !hasRecords(files, named) && !onVolume(files, named) && onVolume(files, kafkaDataDir):
		values["log.dirs"] = kafkaDataDir
		warnings = append(warnings, config.Warning{Key: "KAFKA_LOG_DIR", Message: "no effect, as in the image cp-kafka: the records are in " +
			kafkaDataDir + "; for another folder, set KAFKA_LOG_DIRS"})
	}
	return append(warnings, checkLogDirs(values, files)...), nil
}

func hasRecords(files fs.FS, folders string) bool {
	return firstFile(files, "meta.properties", items(folders)...) != ""
}

// checkLogDirs warns of records that miss the volume which was mounted for them.
func checkLogDirs(values map[string]string, files fs.FS) (warnings []config.Warning) {
	for _, folder := range items(cmp.Or(values["log.dirs"], values["log.dir"])) {
		if onVolume(files, kafkaDataDir) && !onVolume(files, folder) {
			warnings = append(warnings, config.Warning{Key: "log.dirs", Value: folder,
				Message: "is not on the volume at " + kafkaDataDir + ", nor on another one: its records end with the container"})
		}
	}
	return warnings
}
