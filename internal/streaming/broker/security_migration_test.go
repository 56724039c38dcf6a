package broker

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/member"
	"understudy/internal/coordination/member/membertest"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/coordination/zkserver"
	"understudy/internal/streaming/registry"
)

// Apache's zookeeper-security-migration changes only Kafka's znodes, in both directions.
func TestOwnZnodesFollowASecurityMigration(t *testing.T) {
	t.Parallel()
	jaas := filepath.Join(t.TempDir(), "jaas.conf")
	must.NoError(t, os.WriteFile(jaas, []byte(`Client { DigestLoginModule required username="kafka" password="k"; };`), 0o600))
	servers := membertest.Start(t, member.Config{Logger: testLogger(t), Authentication: zkserver.Authentication{Passwords: map[string]string{"kafka": "k"}}}).Addr()
	c := newTestCluster(t, 1, map[string]string{"zookeeper.connect": servers, "java.security.auth.login.config": jaas})
	tool, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: servers, User: "kafka", Password: "k"})
	must.NoError(t, err)
	defer tool.Abandon()
	allAre := func(protected bool) bool {
		return !slices.ContainsFunc([]string{"/understudy", "/understudy/stops", "/understudy/stops/1"}, func(path string) bool {
			result := tool.Do(t.Context(), zkclient.GetACL(path))
			must.NoError(t, result.Err)
			return slices.Equal(result.ACL, jute.OpenACL) == protected
		})
	}
	for i, acl := range [][]jute.ACL{registry.ProtectedACL(registry.PathBrokerIDs), jute.OpenACL} {
		protect := i == 0
		c.shutdown(1)
		c.extra["zookeeper.set.acl"] = fmt.Sprint(protect)
		c.start(1)
		if !allAre(!protect) {
			t.Errorf("zookeeper.set.acl=%v: our znodes have changed before Kafka's", protect)
		}
		must.NoError(t, tool.Do(t.Context(), zkclient.SetACL(registry.PathBrokerIDs, acl, zkclient.AnyVersion)).Err)
		c.until("our znodes follow", func() bool { return allAre(protect) })
	}
}
