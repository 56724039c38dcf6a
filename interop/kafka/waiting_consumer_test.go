package kafka

import (
	"bufio"
	"context"
	"errors"
	"testing"
	"time"

	"understudy"
	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
)

// A Java consumer at the end of a topic waits in a fetch session, whose requests name no topic. Each kind of fault must
// strike before it gets the next record.
func TestFaultsOfWaitingJavaConsumer(t *testing.T) {
	longtest.Require(t)
	t.Setenv("CLASSPATH", foreign.CompileJava(t, foreign.Kafka39, "testdata/WaitingConsumer.java"))
	ctx := harness.Limited(t)
	cluster, err := understudy.Start(ctx, understudy.Config{Data: t.TempDir(), Faults: true})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cluster.Stop(context.Background()) }()
	server := cluster.Kafka()[0]

	const refused = "TOPIC_AUTHORIZATION_FAILED"
	faults := []understudy.Fault{
		{Kind: understudy.Refuse, Error: refused, Topic: "by-topic"},
		{Kind: understudy.Refuse, Error: refused, Topic: "by-partition", OnlyPartition: true},
		{Kind: understudy.Refuse, Error: refused, Client: "by-client"},
		{Kind: understudy.Drop, Topic: "dropped"},
		{Kind: understudy.DropResponse, Topic: "unanswered"},
		{Kind: understudy.Delay, Delay: time.Millisecond, Topic: "delayed"},
	}
	args := []string{server}
	for _, fault := range faults {
		args = append(args, fault.Topic+fault.Client)
		produceLines(t, server, fault.Topic+fault.Client, []byte("before"))
	}
	consumer := foreign.Java(ctx, t, foreign.Kafka39, "WaitingConsumer", args...)
	consumer.Stderr = t.Output()
	stdout, err := consumer.StdoutPipe()
	if err := errors.Join(err, consumer.Start()); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = consumer.Process.Kill(), consumer.Wait() }()
	printed := bufio.NewScanner(stdout)
	for i, fault := range faults {
		topic := fault.Topic + fault.Client
		expect := func(want string) {
			t.Helper()
			if printed.Scan(); printed.Text() != want {
				t.Fatalf("%s: the consumer prints %q, want %q", topic, printed.Text(), want)
			}
		}
		expect("waiting")
		fault.Request = "Fetch"
		if _, err := cluster.Provoke(ctx, fault); err != nil {
			t.Fatal(err)
		}
		produceLines(t, server, topic, []byte("after"))
		if fault.Kind == understudy.Refuse {
			expect("TopicAuthorizationException")
		}
		expect("after")
		if done := cluster.Faults()[i].Done; done != 1 {
			t.Errorf("%s: the consumer has the record after %d faults, want 1", topic, done)
		}
	}
}
