package socket

import (
	"bytes"
	"io"
	"testing"
	"time"
)

func TestOffersEndWhenTheSocketIsFull(t *testing.T) {
	writer, reader := pair(t)
	_ = writer.SetWriteDeadline(time.Unix(1, 0))
	part := bytes.Repeat([]byte("a length that is a prime"[:23]), 1001)
	var want []byte
	for n := -1; n != 0; want = append(want, part[:n]...) {
		n = writer.(Offerer).Offer(part)
	}
	_ = writer.Close()
	if got, err := io.ReadAll(reader); err != nil || len(got) == 0 || !bytes.Equal(got, want) {
		t.Errorf("read %d of %d bytes: %v", len(got), len(want), err)
	}
	if n := writer.(Offerer).Offer(part); n != 0 {
		t.Errorf("a closed socket took %d bytes", n)
	}
}
