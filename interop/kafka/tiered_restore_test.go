package kafka

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/must"
	"understudy/internal/platform/objectstore/storetest"
	"understudy/internal/tools/fleet"
)

// A cluster with transactions loses all its disks and its ensemble. Only its bucket and its keys are left.
func TestRestoreFromTheBucketAlone(t *testing.T) {
	properties := foreign.BucketTier(storetest.SeaweedFS(t))
	maps.Copy(properties, encryptedTier(t))
	maps.Copy(properties, map[string]string{
		"remote.log.manager.task.interval.ms": "200", "rlmm.config.remote.log.metadata.topic.num.partitions": "3",
		"rsm.config.compression.enabled": "true", "rsm.config.chunk.size": "1000", "transaction.state.log.num.partitions": "1",
	})
	start := func() (*fleet.Fleet, *kadm.Client) {
		f := harness.NewFleet(t, fleet.Options{Binary: program, Members: 1, BrokerProperties: properties})
		must.NoError(t, f.Start(harness.Limited(t)))
		return f, kadm.NewClient(harness.Client(t, kgo.SeedBrokers(f.Bootstrap()...)))
	}
	lost, client := start()
	harness.CreateTopics(t, client, 1, 3, map[string]*string{
		"remote.storage.enable": new("true"), "local.retention.ms": new("100"), "segment.bytes": new("4000"),
	}, "orders")
	want := writeInterleaved(t, lost)
	must.NoError(t, lost.Brokers.Stop(harness.Limited(t))) // for another leader epoch
	harness.Start(t, lost.Brokers...)
	want += writeInterleaved(t, lost)
	awaitOnlyRemote(t, client, []string{"orders"})
	lost.KillAll()

	restored, client := start()
	addr := restored.Brokers[0].Addr
	run := func(args ...string) string {
		return harness.Output(t, exec.CommandContext(harness.Limited(t), program, args...))
	}
	t.Log(run("tier", "restore", "orders", "--cluster", addr), run("tier", "claim", "--cluster", addr))
	want += writeInterleaved(t, restored)
	last := &kgo.Record{Topic: "orders", Value: []byte("end")}
	must.NoError(t, harness.Client(t, kgo.SeedBrokers(addr)).ProduceSync(harness.Limited(t), last).FirstErr())
	want += fmt.Sprintln("orders", last.Offset, "end")
	awaitOnlyRemote(t, client, []string{"orders"})

	t.Setenv("CLASSPATH", foreign.CompileJava(t, foreign.Kafka39, "testdata/ReadToEnd.java"))
	for name, reader := range map[string]*exec.Cmd{
		"Java":       foreign.Java(harness.Limited(t), t, foreign.Kafka39, "ReadToEnd", addr, "orders"),
		"librdkafka": exec.CommandContext(harness.Limited(t), foreign.Kcat(t), "-b", addr, "-q", "-C", "-e", "-t", "orders", "-f", "%t %o %s\n"),
	} {
		if got := harness.Output(t, reader); got != want {
			t.Errorf("%s has read\n%swant\n%s", name, got, want)
		}
	}
}

// writeInterleaved commits and aborts transactions that span several segments. It returns a line for each committed record.
func writeInterleaved(t *testing.T, f *fleet.Fleet) (committed string) {
	var writers []*kgo.Client
	for _, id := range []string{"a", "b"} {
		writers = append(writers, harness.Client(t, kgo.SeedBrokers(f.Bootstrap()...), kgo.TransactionalID(id), kgo.ProducerLinger(0)))
	}
	for _, committing := range writers {
		must.NoError(t, errors.Join(writers[0].BeginTransaction(), writers[1].BeginTransaction()))
		for i := range 100 {
			r := &kgo.Record{Topic: "orders", Value: []byte(rand.Text())}
			if must.NoError(t, writers[i%2].ProduceSync(harness.Limited(t), r).FirstErr()); writers[i%2] == committing {
				committed += fmt.Sprintln(r.Topic, r.Offset, string(r.Value))
			}
		}
		for _, writer := range writers {
			must.NoError(t, writer.EndTransaction(harness.Limited(t), writer == committing))
		}
	}
	return committed
}

// encryptedTier returns the settings for a new key pair.
func encryptedTier(t *testing.T) map[string]string {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must.NoError(t, err)
	private, privateErr := x509.MarshalPKCS8PrivateKey(key)
	public, publicErr := x509.MarshalPKIXPublicKey(key.Public())
	must.NoError(t, errors.Join(privateErr, publicErr))
	const prefix = "rsm.config.encryption."
	settings := map[string]string{prefix + "enabled": "true", prefix + "key.pair.id": "k", prefix + "key.pairs": "k"}
	for kind, data := range map[string][]byte{"private": private, "public": public} {
		file := filepath.Join(t.TempDir(), kind)
		must.NoError(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: strings.ToUpper(kind) + " KEY", Bytes: data}), 0o600))
		settings[prefix+"key.pairs.k."+kind+".key.file"] = file
	}
	return settings
}
