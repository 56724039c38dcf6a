package broker

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/logtest"
	"understudy/internal/checks/must"
)

func TestChangesAreLoggedWithTheirUser(t *testing.T) {
	t.Parallel()
	var log logtest.Buffer
	c, ctx := newTestCluster(t, 0, withLogins()), t.Context()
	c.logger, c.dial = slog.New(slog.NewTextHandler(&log, nil)), kgo.SASL(asRoot)
	c.start(1)
	c.awaitAlive(1)
	client := kadm.NewClient(c.client())
	done := func(_ any, err error) {
		t.Helper()
		must.NoError(t, err)
	}
	set := func(key, value string) []kadm.AlterConfig { return []kadm.AlterConfig{{Name: key, Value: &value}} }
	rule := kadm.NewACLs().Topics("t").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:bob").AllowHosts("*").Operations(kadm.OpRead)

	c.createTopic("t", 1, 1, map[string]*string{"retention.ms": new("5")})
	done(client.CreateTopics(ctx, 1, 1, nil, "t")) // refused
	done(client.ValidateAlterTopicConfigs(ctx, set("segment.ms", "6"), "t"))
	done(client.AlterTopicConfigsState(ctx, set("segment.ms", "7"), "t"))
	done(client.AlterBrokerConfigs(ctx, set("max.connections", "80"), 1))
	done(client.UpdatePartitions(ctx, 2, "t"))
	done(client.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{"t": {0: {1}}}))
	done(client.DeleteRecords(ctx, kadm.Offsets{"t": {0: {Topic: "t"}}}))
	done(client.CreateACLs(ctx, rule))
	done(client.DeleteACLs(ctx, rule))
	done(client.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "bob", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "b"}}))
	done(client.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("bob")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 9}},
	}}))
	token, err := client.CreateDelegationToken(ctx, kadm.CreateDelegationToken{})
	must.NoError(t, err)
	done(client.DeleteTopics(ctx, "t"))
	done(c.client().Request(ctx, &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("u")}}}))

	got := ""
	for line := range strings.Lines(log.String()) {
		if _, change, found := strings.Cut(line, " action="); found {
			got += strings.Replace(change, " user=User:root client=127.0.0.1 clientId=kgo", ":", 1)
		}
	}
	want := `"create topic": topic=t partitions=1 settings="retention.ms=5"
"change settings": resource=TOPIC name=t settings="segment.ms=7 -retention.ms"
"change settings": resource=BROKER name=1 settings="max.connections=80"
"add partitions": topic=t partitions=2
reassign: topic=t partition=0 replicas=[1]
"delete records": topic=t partition=0 before=0
"create ACL": resource=TOPIC pattern=LITERAL name=t principal=User:bob host=* operation=READ permission=ALLOW
"delete ACL": resource=TOPIC pattern=LITERAL name=t principal=User:bob host=* operation=READ permission=ALLOW
"set password": name=bob mechanism=SCRAM-SHA-256
"change quotas": entity="user=bob" settings="producer_byte_rate=9"
"create token": token=` + token.TokenID + ` owner=User:root
"delete topic": topic=t
"create topic automatically": topic=u
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
