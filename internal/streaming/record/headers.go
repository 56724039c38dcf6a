package record

import "iter"

// Header is one header of a new record.
type Header struct {
	Key   string
	Value []byte // nil is null
}

// Headers are the headers of a decoded record. They stay encoded: one of two bytes would become a structure of
// forty, and a batch of some kilobytes can have millions.
type Headers struct {
	count   int
	encoded []byte // varint keyLength, key, varint valueLength, value; well-formed
}

// Len returns the number of headers.
func (h Headers) Len() int { return h.count }

// All yields the keys and values. A nil value is null.
func (h Headers) All() iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		reader := recordReader{data: h.encoded}
		for range h.count {
			if !yield(reader.bytes(), reader.bytes()) {
				return
			}
		}
	}
}

// Get returns the value of the first header with a key, or nil.
func (h Headers) Get(key string) []byte {
	for name, value := range h.All() {
		if string(name) == key {
			return value
		}
	}
	return nil
}

// headers reads the end of a record.
func (r *recordReader) headers() Headers {
	count := r.varint()
	encoded := r.data
	r.failed = r.failed || count < 0
	for i := int64(0); i < count && !r.failed; i++ {
		if r.bytes() == nil { // a key is never null
			r.failed = true
		}
		r.bytes()
	}
	return Headers{int(count), encoded}
}

// Census counts the records and headers in a decompressed payload, up to the first record that does not fit. It is for
// callers whose library is about to make a structure of each.
func Census(payload []byte) (records, headers int) {
	for {
		body, rest, err := cutRecord(payload, 0)
		if err != nil {
			return records, headers
		}
		reader := recordReader{data: body[1:]}
		_, _, _, _ = reader.varint(), reader.varint(), reader.bytes(), reader.bytes() // see decodeRecord
		headers += int(min(max(reader.varint(), 0), int64(len(body))))
		records, payload = records+1, rest
	}
}
