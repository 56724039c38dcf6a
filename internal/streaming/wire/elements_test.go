package wire

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/queue"
	"understudy/internal/streaming/access"
)

// swollen encodes messages with nothing in them but one array of many empty elements.
type swollen struct {
	array    int // counts down to the array with the elements
	elements int
	out      []byte
}

func (s *swollen) fields(p plan) {
	for _, step := range p {
		switch step.kind {
		case stepFixed:
			s.out = append(s.out, make([]byte, step.size)...)
		case stepString:
			s.out = append(s.out, 0, 0)
		case stepBytes:
			s.out = append(s.out, 0, 0, 0, 0)
		case stepCompact:
			s.out = append(s.out, 1)
		case stepStructure:
			s.out = append(s.out, 0xff)
		case stepTags:
			s.out = append(s.out, 0)
		case stepArray, stepCompactArray:
			s.list(&step)
		}
	}
}

func (s *swollen) list(step *step) {
	s.array--
	elements, inside := 0, swollen{array: s.array, elements: s.elements}
	inside.fields(step.body)
	switch {
	case s.array == 0:
		elements = s.elements
	case s.array > 0 && inside.array <= 0: // the array is in this one's element
		elements = 1
	}
	s.array = inside.array
	if step.kind == stepArray {
		s.out = binary.BigEndian.AppendUint32(s.out, uint32(elements))
	} else {
		s.out = binary.AppendUvarint(s.out, uint64(elements)+1)
	}
	s.out = append(s.out, bytes.Repeat(inside.out, elements)...)
}

// The server counts at least the memory that a decoded request takes, whichever of its arrays is
// large.
func TestElementsAreCounted(t *testing.T) {
	longtest.Slow(t)
	const elements = 5000
	server := NewServer(ServerOptions{})
	for key := range int16(kmsg.MaxKey + 1) {
		if template := kmsg.RequestForKey(key); template != nil && schemas[key].request != "" {
			server.Handle(key, 0, template.MaxVersion(), func(*Request) {})
		}
	}
	for _, api := range server.APIs() {
		for version := range api.Max + 1 {
			if version%4 != 0 && version != api.Max {
				continue
			}
			request := kmsg.RequestForKey(api.Key)
			request.SetVersion(version)
			p, err := planFor(api.Key, 0, version, request.IsFlexible())
			must.NoError(t, err)
			for array := 1; ; array++ {
				message := swollen{array: array, elements: elements}
				if message.fields(*p); message.array > 0 {
					break // there are fewer arrays
				}
				found, err := checkRequest(request, message.out)
				if err != nil {
					t.Fatalf("%s %d, array %d: %v", kmsg.NameForKey(api.Key), version, array, err)
				}
				used := allocatedBy(func() { err = decodeBody(request, message.out, found) })
				counted := found.elements*server.apis[api.Key].elementBytes + 4*len(message.out)
				if poolsForget { // with the race detector, arrays are allocated twice
					counted = 2*counted + allocatedFree
				}
				if err != nil || used > uint64(counted+counted/4+64<<10) {
					t.Errorf("%s %d, array %d: %d bytes are used for %d elements, and %d are counted; %v",
						kmsg.NameForKey(api.Key), version, array, used, found.elements, counted, err)
				}
			}
		}
	}
}

// A request with more elements than any real one has is refused before it takes memory.
func TestTooManyElements(t *testing.T) {
	longtest.Slow(t)
	server := NewServer(ServerOptions{})
	server.Handle(0, 0, 11, func(*Request) {})
	server.Handle(3, 0, 12, func(*Request) {})
	for _, test := range []struct {
		name      string
		key       int16
		version   int16
		elements  int
		principal access.Principal
		want      string
	}{
		{"many", 0, 3, elementsMax - 1, access.Anonymous, ""},
		{"too many", 0, 3, elementsMax + 1, access.Anonymous, "its arrays have 1000001 elements, and at most 1000000 are allowed"},
		{"before the login", 3, 9, loginElementsMax + 1, access.Principal{}, "its arrays have 1001 elements, and at most 1000 are allowed"},
	} {
		t.Run(test.name, func(t *testing.T) {
			request := kmsg.RequestForKey(test.key)
			request.SetVersion(test.version)
			p, err := planFor(test.key, 0, test.version, request.IsFlexible())
			must.NoError(t, err)
			message := swollen{array: 1, elements: test.elements}
			message.fields(*p)
			frame := appendRequest(nil, request, 1, "c")[4:]
			header := len(frame) - len(appendBody(nil, request))
			c := &conn{server: server, wake: queue.NewSignal(), origin: &access.Origin{Principal: test.principal}}
			c.mu.room.L = &c.mu
			used := allocatedBy(func() { err = c.decode(&Request{conn: c}, append(frame[:header:header], message.out...), "") })
			if got := fmt.Sprint(err); test.want != "" && got != test.want || test.want == "" && err != nil {
				t.Errorf("got %s", got)
			}
			if test.want != "" && used > uint64(len(message.out))+allocatedFree {
				t.Errorf("%d bytes were allocated for a request that is refused", used)
			}
			if test.want == "" && server.memory.held.Load() == 0 {
				t.Error("the memory of the elements is not counted")
			}
		})
	}
}

// Tagged fields in the header of a request are skipped. Those in its body are elements like others.
func TestTaggedFieldsTakeNoMemory(t *testing.T) {
	server := NewServer(ServerOptions{})
	server.Handle(18, 0, 3, func(*Request) {})
	const fields = 200_000
	tags := binary.AppendUvarint(nil, fields)
	for tag := range fields {
		tags = append(binary.AppendUvarint(tags, uint64(tag)), 0)
	}
	head := []byte{0, 18, 0, 3, 0, 0, 0, 1, 0, 0} // key, version, correlation id, an empty client id
	names := []byte{2, 'a', 2, 'b'}
	for name, test := range map[string]struct {
		frame   []byte
		refused bool
	}{
		"in the header": {slices.Concat(head, tags, names, []byte{0}), false},
		"in the body":   {slices.Concat(head, []byte{0}, names, tags), true},
	} {
		c := &conn{server: server, wake: queue.NewSignal(), origin: &access.Origin{}}
		c.mu.room.L = &c.mu
		var err error
		used := allocatedBy(func() { err = c.decode(&Request{conn: c}, test.frame, "") })
		if (err != nil) != test.refused || used > allocatedFree {
			t.Errorf("%s: %d bytes are allocated, %v", name, used, err)
		}
	}
}
