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
	hasRecords := func(folders string) bool { return firstFile(files, "meta.properties", items(folders)...) != "" }
	usual, named := hasRecords(kafkaDataDir), path.Clean(values["log.dir"])
	switch {
	case values["log.dirs"] != "" || named == kafkaDataDir:
	case values["log.dir"] == "":
		if i := slices.IndexFunc(apacheDefaults, func(folder string) bool { return isVolume(files, folder) }); i >= 0 && !usual &&
			(hasRecords(apacheDefaults[i]) || !onVolume(files, kafkaDataDir)) {
			values["log.dirs"] = apacheDefaults[i]
		}
	case environment["KAFKA_LOG_DIR"] == "":
	case usual && hasRecords(named):
		return nil, fmt.Errorf("there are records in %s and in KAFKA_LOG_DIR=%s: name the right folder in KAFKA_LOG_DIRS", kafkaDataDir, named)
	case usual || !hasRecords(named) && !onVolume(files, named) && onVolume(files, kafkaDataDir):
		values["log.dirs"] = kafkaDataDir
		warnings = append(warnings, config.Warning{Key: "KAFKA_LOG_DIR", Message: "no effect, as in the image cp-kafka: the records are in " +
			kafkaDataDir + "; for another folder, set KAFKA_LOG_DIRS"})
	}
	for _, folder := range items(cmp.Or(values["log.dirs"], values["log.dir"])) {
		if onVolume(files, kafkaDataDir) && !onVolume(files, folder) {
			warnings = append(warnings, config.Warning{Key: "log.dirs", Value: folder,
				Message: "is not on the volume at " + kafkaDataDir + ", nor on another one: its records end with the container"})
		}
	}
	return warnings, nil
}
