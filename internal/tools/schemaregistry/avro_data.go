package schemaregistry

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"

	"understudy/internal/schemas/avro"
)

// avroReader turns Avro's binary encoding into JSON. After its first error it reads nothing more.
type avroReader struct {
	data, out []byte
	outMax    int // an array of nulls takes no bytes, however long it is
	err       error
}

var errCutOff = errors.New("they end too early")

func decodeAvro(t *avro.Type, data []byte) ([]byte, error) {
	r := &avroReader{data: data, outMax: min(1<<20+len(data)<<8, 256<<20)}
	if t.Kind == "bytes" { // Confluent's serializers write these without their length
		return appendBytes(nil, t, data), nil
	}
	if r.value(t, 0); r.err == nil && len(r.data) > 0 {
		return nil, fmt.Errorf("%d bytes are left over", len(r.data))
	}
	return r.out, r.err
}

func (r *avroReader) value(t *avro.Type, depth int) {
	const depthMax = 2000
	if depth > depthMax || len(r.out) > r.outMax {
		r.fail(errors.New("they are too large or too deep"))
	}
	if r.err != nil {
		return
	}
	switch t.Kind {
	case "null":
		r.out = append(r.out, "null"...)
	case "boolean":
		value := r.littleEndian(1)
		if value > 1 {
			r.fail(fmt.Errorf("they have %d for a boolean", value))
		}
		r.out = strconv.AppendBool(r.out, value == 1)
	case "int", "long":
		r.out = strconv.AppendInt(r.out, r.long(), 10)
	case "float":
		r.out = appendFloat(r.out, math.Float32frombits(uint32(r.littleEndian(4))))
	case "double":
		r.out = appendFloat(r.out, math.Float64frombits(r.littleEndian(8)))
	case "string":
		r.out = appendString(r.out, string(r.take(r.long())))
	case "bytes":
		r.out = appendBytes(r.out, t, r.take(r.long()))
	case "fixed":
		r.out = appendBytes(r.out, t, r.take(t.Size))
	case "enum":
		if i := r.index(len(t.Symbols)); r.err == nil {
			r.out = appendString(r.out, t.Symbols[i])
		}
	case "union":
		r.union(t, depth)
	case "array":
		r.blocks("[]", func() { r.value(t.Items, depth+1) })
	case "map":
		r.blocks("{}", func() {
			r.out = appendName(r.out, string(r.take(r.long())))
			r.value(t.Items, depth+1)
		})
	default:
		r.out = append(r.out, '{')
		for i := 0; i < len(t.Fields) && r.err == nil; i++ {
			r.out = appendName(appendComma(r.out), t.Fields[i].Name)
			r.value(t.Fields[i].Type, depth+1)
		}
		r.out = append(r.out, '}')
	}
}

func (r *avroReader) union(t *avro.Type, depth int) {
	switch i := r.index(len(t.Branches)); {
	case r.err != nil:
	case t.Branches[i].Kind == "null" || !lookAlike(t.Branches):
		r.value(t.Branches[i], depth+1)
	default:
		r.out = appendName(append(r.out, '{'), t.Branches[i].Label())
		r.value(t.Branches[i], depth+1)
		r.out = append(r.out, '}')
	}
}

// blocks reads the items of an array or a map.
func (r *avroReader) blocks(brackets string, item func()) {
	r.out = append(r.out, brackets[0])
	for count := r.long(); count != 0; count = r.long() {
		if count < 0 {
			count = -count
			r.long() // the size of the block
		}
		for ; count > 0 && r.err == nil; count-- {
			r.out = appendComma(r.out)
			item()
		}
	}
	r.out = append(r.out, brackets[1])
}

func (r *avroReader) fail(err error) { r.data, r.err = nil, cmp.Or(r.err, err) }

func (r *avroReader) long() int64 {
	value, size := binary.Varint(r.data)
	if size <= 0 {
		r.fail(errCutOff)
		return 0
	}
	r.data = r.data[size:]
	return value
}

func (r *avroReader) index(count int) int64 {
	i := r.long()
	if i < 0 || i >= int64(count) {
		r.fail(fmt.Errorf("they choose number %d of %d symbols or types", i, count))
	}
	return i
}

func (r *avroReader) take(size int64) (taken []byte) {
	if size < 0 || size > int64(len(r.data)) {
		r.fail(errCutOff)
		return nil
	}
	taken, r.data = r.data[:size], r.data[size:]
	return taken
}

func (r *avroReader) littleEndian(size int64) uint64 {
	var padded [8]byte
	copy(padded[:], r.take(size))
	return binary.LittleEndian.Uint64(padded[:])
}

// appendBytes writes a decimal as a number, a UUID in its usual form, and other bytes as Avro's JSON does: as the characters 0 to 255.
func appendBytes(out []byte, t *avro.Type, data []byte) []byte {
	switch {
	case len(data) > decimalBytesMax:
	case t.Logical == "uuid" && t.Kind == "fixed" && len(data) == 16:
		return fmt.Appendf(out, `"%x-%x-%x-%x-%x"`, data[:4], data[4:6], data[6:8], data[8:10], data[10:])
	case t.Logical == "decimal":
		return appendDecimal(out, data, t.Scale)
	case t.Logical == "big-decimal":
		inner := avroReader{data: data}
		if unscaled, scale := inner.take(inner.long()), inner.long(); inner.err == nil {
			return appendDecimal(out, unscaled, scale)
		}
	}
	out = append(out, '"')
	for _, b := range data {
		if b < 0x7f {
			out = appendRune(out, rune(b))
		} else {
			out = fmt.Appendf(out, `\u%04x`, b)
		}
	}
	return append(out, '"')
}
