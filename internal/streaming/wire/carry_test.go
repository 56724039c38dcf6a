package wire

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
)

func heartbeat(version int16) *kmsg.HeartbeatRequest {
	request := &kmsg.HeartbeatRequest{Version: version, Group: "g"}
	return request
}

func TestCarriedRequestsGoThroughTheCodecs(t *testing.T) {
	server := NewServer(ServerOptions{})
	server.Handle(12, 0, 4, func(r *Request) {
		if got := r.Body.(*kmsg.HeartbeatRequest); got.Group != "g" || r.ClientID != "me" || r.Listener != "L" {
			t.Errorf("got %+v from %q on %q", got, r.ClientID, r.Listener)
		}
		response := r.Body.ResponseKind().(*kmsg.HeartbeatResponse)
		response.ErrorCode = 27
		r.Reply(response)
	})
	for version := range int16(5) {
		var outcomes []Outcome
		if _, err := server.Carrier(nil).Carry(heartbeat(version), "me", "L", 7, func(o Outcome) { outcomes = append(outcomes, o) }); err != nil {
			t.Fatal(err)
		}
		if len(outcomes) != 1 || outcomes[0].Response.(*kmsg.HeartbeatResponse).ErrorCode != 27 {
			t.Errorf("version %d: %+v", version, outcomes)
		}
	}
	if _, err := server.Carrier(nil).Carry(heartbeat(5), "me", "L", 7, nil); err == nil {
		t.Error("a version that is not served was carried")
	}
}

func TestCarriedRequestsEndWithoutAnAnswer(t *testing.T) {
	for name, end := range map[string]func(*Request){"closed": (*Request).CloseConnection, "no reply": (*Request).NoReply} {
		server := NewServer(ServerOptions{})
		var held *Request
		server.Handle(12, 0, 4, func(r *Request) { held = r })
		var outcomes []Outcome
		hangUp, err := server.Carrier(nil).Carry(heartbeat(4), "", "", 7, func(o Outcome) { outcomes = append(outcomes, o) })
		must.NoError(t, err)
		told := 0
		held.OnClose(func() { told++ })
		hangUp()
		if told != 1 {
			t.Errorf("%s: the handler was told %d times that nobody waits", name, told)
		}
		end(held)
		if len(outcomes) != 1 || outcomes[0].Response != nil || outcomes[0].Closed != (name == "closed") {
			t.Errorf("%s: %+v", name, outcomes)
		}
	}
}

func TestHoldDelaysOnlyItsConnection(t *testing.T) {
	server := NewServer(ServerOptions{})
	var handled []int16
	server.Handle(int16(kmsg.Heartbeat), 0, 4, func(r *Request) {
		note := func() { handled = append(handled, r.Version) }
		if r.Version == 0 {
			r.Hold(func() { r.Hold(note) })
			return
		}
		note()
	})
	var resume func()
	carrier := server.Carrier(func(task func()) { resume = task })
	for version, connection := range []uint64{7, 7, 8} {
		if _, err := carrier.Carry(heartbeat(int16(version)), "", "", connection, nil); err != nil {
			t.Fatal(err)
		}
	}
	resume()
	if !slices.Equal(handled, []int16{2, 0, 1}) {
		t.Errorf("handled in the order %v", handled)
	}
}
