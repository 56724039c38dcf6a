package container

import (
	"testing"
	"testing/fstest"

	"understudy/internal/checks/must"
	"understudy/internal/process/config"
)

func TestAdminServerOfTheImage(t *testing.T) {
	for keys, want := range map[string]string{
		"":                              "localhost:8080",
		"admin.enableServer=false":      "",
		"understudy.http.address=:9404": "",
		"admin.enableServer=true":       "0.0.0.0:8080",
		"admin.serverPort=81":           "0.0.0.0:81",
		"admin.serverAddress=127.0.0.2": "127.0.0.2:8080",
		"admin.serverPort=81 enforce.auth.enabled=true enforce.auth.schemes=digest": "localhost:81",
		"admin.serverPort=81 server.1=a:1:2;127.0.0.1:3":                            "localhost:81",
	} {
		plan, err := Read(ZooKeeper, map[string]string{"UNDERSTUDY_IMAGE": "apache", "ZOO_CFG_EXTRA": keys}, fstest.MapFS{})
		must.NoError(t, err)
		if settings, _, err := config.ParseZoo(plan.Member, false); err != nil || settings.AdminAddress != want {
			t.Errorf("%q: at %q, %v", keys, settings.AdminAddress, err)
		}
	}
}
