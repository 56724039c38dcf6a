package container

import (
	"fmt"
	"strings"
	"testing"
)

func TestSettingsMustNameTheDataOnTheOwnVolume(t *testing.T) {
	const (
		broker = "KAFKA_ZOOKEEPER_CONNECT=z:1\nUNDERSTUDY_OWN_VOLUME=/v\nKAFKA_LOG_DIRS="
		member = "ZOO_MY_ID=1\nUNDERSTUDY_OWN_VOLUME=/v\nZOO_DATA_DIR="
		logs   = "/v/logs/meta.properties /v/logs/orders-0/0.log "
		znodes = "/understudy-coordinator.json"
	)
	for name, c := range map[string]struct{ environment, paths, found string }{
		"a new volume":            {broker + "/v/logs", "/v/lost+found/x", ""},
		"the same folder":         {broker + "/v/logs/", logs, ""},
		"one folder more":         {broker + "/v/new, /v/logs", logs, ""},
		"a folder next to it":     {broker + "/v/new", logs, "/v/logs"},
		"the folder above":        {broker + "/v", logs, "/v/logs"},
		"a folder in it":          {broker + "/v/logs/new", logs, "/v/logs"},
		"another volume":          {broker + "/extra", logs + "/extra/", "/v/logs"},
		"one folder less":         {broker + "/v/logs", logs + "/v/a/b/meta.properties /v/a/b/t-12/0.log", "/v/a/b"},
		"a drained folder less":   {broker + "/v/logs", logs + "/v/b/meta.properties /v/b/t-0.1f-delete/0.log", ""},
		"a shared volume":         {"KAFKA_ZOOKEEPER_CONNECT=z:1\nKAFKA_LOG_DIRS=/v/new", logs, ""},
		"the same dataDir":        {member + "/v", "/v" + znodes, ""},
		"another dataDir":         {member + "/v/zk", "/v" + znodes, "/v"},
		"the default again":       {member + "/v", "/v/zk" + znodes, "/v/zk"},
		"a state that is retired": {member + "/v", "/v/replaced-2026" + znodes + " /v/import" + znodes, ""},
	} {
		_, err := Read("", variables(c.environment), filesOf(container("/v/ "+c.paths)))
		if (err != nil) != (c.found != "") || err != nil && !strings.Contains(fmt.Sprint(err), "data in "+c.found+", which") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
