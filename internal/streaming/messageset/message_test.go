package messageset

import (
	"bytes"
	"testing"
)

func TestWrittenMessageIsTheAppendedOne(t *testing.T) {
	for _, m := range []message{{key: []byte("k")}, {magic: 1, offset: 3, timestamp: 4, key: []byte{}, value: []byte("value")}} {
		var written bytes.Buffer
		if err := m.writeTo(&written); err != nil || !bytes.Equal(written.Bytes(), m.appendTo(nil)) || written.Len() != m.size() {
			t.Errorf("%+v: %x, %v", m, written.Bytes(), err)
		}
	}
}
