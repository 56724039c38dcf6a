package controller

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/peers"
)

func TestBrokersShareTheEncodingOfMetadata(t *testing.T) {
	w := newLargeWorld(t, 5)
	w.restart(7, 8) // they get everything, and the others less
	encodings, requests := map[*byte]bool{}, 0
	for _, send := range w.sends {
		if send.Request.Key() != kmsg.UpdateMetadata.Int16() {
			continue
		}
		requests++
		encodings[&send.encoding()[0]] = true
		for _, version := range []int16{updateMetadataVersion - 1, updateMetadataVersion} {
			got := peers.InVersion(send.forChannel(), version).AppendTo([]byte("header"))
			if want := peers.InVersion(send.Request, version).AppendTo([]byte("header")); !bytes.Equal(got, want) {
				t.Fatalf("broker %d gets version %d as\n%x, want\n%x", send.To, version, got, want)
			}
		}
	}
	if len(encodings) > requests/4 {
		t.Errorf("%d encodings for %d requests", len(encodings), requests)
	}
}
