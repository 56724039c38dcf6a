package api

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/process/config"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/broker/upgrade"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/standby"
	"understudy/internal/streaming/wire"
)

// A broker that has just started lets its clients wait until it knows the topics, and serves brokers.
func TestClientsWaitForTheFirstAnnouncement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, listener := wire.NewServer(wire.ServerOptions{}), make(pipes)
		b := bare(t)
		reply := func(r *wire.Request) { r.Reply(r.Body.ResponseKind()) }
		b.serve(server, []api{{key: 1, max: 12, handle: reply}, {key: 12, max: 4, handle: reply}, {key: 18, max: 3, handle: reply, open: true}})
		server.Serve(listener, "PLAINTEXT")
		server.Enable()
		var clients []*wire.Client
		defer func() {
			for _, client := range clients {
				client.Close()
			}
			close(listener)
			_ = server.Close(context.Background())
		}()
		ask := func(request kmsg.Request) (answered chan error) {
			here, there := net.Pipe()
			listener <- there
			client, err := wire.Dial(t.Context(), "server",
				wire.ClientOptions{DialContext: func(context.Context, string, string) (net.Conn, error) { return here, nil }})
			must.NoError(t, err)
			clients = append(clients, client)
			answered = make(chan error, 1)
			go func() {
				_, err := client.Do(t.Context(), request)
				answered <- err
			}()
			return answered
		}
		follower := kmsg.NewPtrFetchRequest()
		follower.ReplicaID = 2
		if err := <-ask(follower); err != nil {
			t.Errorf("a follower's request: %v", err)
		}
		if err := <-ask(kmsg.NewPtrHeartbeatRequest()); err == nil || b.metadata.Image().Complete() {
			t.Error("a client was answered before the broker knew the topics")
		}
		waiting := ask(kmsg.NewPtrHeartbeatRequest())
		time.Sleep(announcementMaxWait / 2)
		announcement := &kmsg.UpdateMetadataRequest{Version: 8}
		b.metadata.ApplyUpdateMetadata(announcement)
		synctest.Wait()
		select {
		case err := <-waiting:
			t.Errorf("a client was answered before the broker knew all topics: %v", err)
		default:
		}
		metadata.MarkEverything(announcement, nil)
		b.metadata.ApplyUpdateMetadata(announcement)
		if err := <-waiting; err != nil {
			t.Errorf("after the announcement: %v", err)
		}
	})
}

// strangers is an Authenticator whose clients have to authenticate by requests.
type strangers struct{}

func (strangers) Wrap(socket net.Conn, _ string) net.Conn { return socket }
func (strangers) Authenticate(net.Conn, string) (access.Principal, error) {
	return access.Principal{}, nil
}

// Before a client has authenticated, it gets the versions of the APIs and nothing else.
func TestClientsMustAuthenticate(t *testing.T) {
	listener := porttest.Listen(t)
	server := wire.NewServer(wire.ServerOptions{Authenticator: strangers{}})
	defer func() { _ = server.Close(t.Context()) }()
	b := bare(t)
	reply := func(request *wire.Request) { request.Reply(request.Body.ResponseKind()) }
	b.serve(server, []api{{key: 12, max: 4, handle: reply}, {key: 18, max: 3, handle: reply, open: true}})
	server.Serve(listener, "SASL")
	server.Enable()
	client, err := wire.Dial(t.Context(), listener.Addr().String(), wire.ClientOptions{})
	must.NoError(t, err)
	defer client.Close()
	if _, err := client.Do(t.Context(), kmsg.NewPtrApiVersionsRequest()); err != nil {
		t.Error(err)
	}
	if _, err := client.Do(t.Context(), kmsg.NewPtrHeartbeatRequest()); err == nil {
		t.Error("a heartbeat was accepted")
	}
}

// bare returns handlers without the parts of a broker.
func bare(t *testing.T) *Handlers {
	return &Handlers{node: &node{
		id: 1, config: &config.Broker{InterBrokerListener: "PLAINTEXT"}, metadata: metadata.New(), logger: slog.New(slog.DiscardHandler),
		runner: background.New(), running: t.Context(), authorizer: access.Everybody{}, sizes: knownSizes{}, kafka4: new(upgrade.Notes),
		standby: (*standby.Standby)(nil),
	}}
}

type knownSizes struct{}

func (knownSizes) Refresh()    {}
func (knownSizes) Known() bool { return true }
func (knownSizes) Await()      {}
