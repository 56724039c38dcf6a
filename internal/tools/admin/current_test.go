package admin_test

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	kafka "understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/doctor"
)

// TestOutdatedBroker has a bootstrap broker that has missed a topic, and takes itself for the controller.
func TestOutdatedBroker(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	t.Run("without a digest", func(t *testing.T) { testOutdatedBroker(t, nil) })
	t.Run("with another digest", func(t *testing.T) { testOutdatedBroker(t, []byte("outdated")) })
}

func testOutdatedBroker(t *testing.T, digest []byte) {
	t.Parallel()
	cluster, err := understudy.Start(t.Context(), understudy.Config{Data: t.TempDir(), Brokers: 3})
	must.NoError(t, err)
	defer func() { _ = cluster.Stop(context.Background()) }()
	direct, err := admin.Connection{Servers: cluster.Kafka()[0]}.Connect(t.Output())
	must.NoError(t, err)
	defer direct.Close()
	var old *kmsg.MetadataResponse
	for old == nil || len(old.Brokers) < 3 {
		old, err = kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), direct.Requests)
		must.NoError(t, err)
	}
	if digest != nil {
		old.UnknownTags.Set(kafka.DigestTag, digest)
	}
	controller := old.ControllerID
	old.ControllerID = controller%3 + 1
	must.NoError(t, admin.CreateTopic(t.Context(), direct, admin.TopicSpec{Name: "new", Assignment: [][]int32{{controller}}}))
	must.NoError(t, direct.Requests.ProduceSync(t.Context(), &kgo.Record{Topic: "new"}).FirstErr())

	to := admin.Connection{Servers: cluster.Kafka()[old.ControllerID-1]}
	client, err := to.Connect(t.Output(), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		broker, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil || address != to.Servers {
			return broker, err
		}
		near, far := net.Pipe()
		go answerMetadata(far, broker, *old)
		return near, nil
	}))
	must.NoError(t, err)
	defer client.Close()
	for range 10 { // kgo takes the brokers in turn
		if names, err := admin.ListTopics(t.Context(), client, false); err != nil || !slices.Equal(names, []string{"new"}) {
			t.Fatalf("the topics are %v, %v", names, err)
		}
	}
	state, err := admin.Examine(t.Context(), client, to)
	must.NoError(t, err)
	found := doctor.Diagnose(state)
	want := "Broker " + admin.Join([]int32{old.ControllerID}, "") + " has outdated metadata"
	if state.Controller != controller || len(found) == 0 || !strings.HasPrefix(found[0].Problem, want) {
		t.Errorf("the controller is %d, and doctor finds %+v", state.Controller, found)
	}
}

// answerMetadata answers a client's Metadata requests itself, and forwards the others.
func answerMetadata(client, broker net.Conn, old kmsg.MetadataResponse) {
	defer client.Close()
	defer broker.Close()
	read := func(from net.Conn) []byte {
		frame := make([]byte, 4)
		if _, err := io.ReadFull(from, frame); err != nil {
			return nil
		}
		frame = slices.Concat(frame, make([]byte, binary.BigEndian.Uint32(frame)))
		if _, err := io.ReadFull(from, frame[4:]); err != nil {
			return nil
		}
		return frame
	}
	for request := read(client); request != nil; request = read(client) {
		var response []byte
		if kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.Metadata {
			old.Version = int16(binary.BigEndian.Uint16(request[6:]))
			response = old.AppendTo(slices.Concat(make([]byte, 4), request[8:12], []byte{0})) // size, correlation id, no tags
			binary.BigEndian.PutUint32(response, uint32(len(response)-4))
		} else if _, err := broker.Write(request); err == nil {
			response = read(broker)
		}
		if _, err := client.Write(response); err != nil || response == nil {
			return
		}
	}
}
