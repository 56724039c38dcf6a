package schemaregistry

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"strings"
	"unicode/utf8"
)

// appendComma separates an item from the one before it, if there is one.
func appendComma(out []byte) []byte {
	if last := out[len(out)-1]; last == '{' || last == '[' {
		return out
	}
	return append(out, ',')
}

func appendName(out []byte, name string) []byte { return append(appendString(out, name), ':') }

func appendString(out []byte, text string) []byte {
	out = append(out, '"')
	for _, r := range text {
		out = appendRune(out, r)
	}
	return append(out, '"')
}

func appendRune(out []byte, r rune) []byte {
	if r >= ' ' && r != '"' && r != '\\' {
		return utf8.AppendRune(out, r)
	}
	if i := strings.IndexRune("\"\\\b\f\n\r\t", r); i >= 0 {
		return append(out, '\\', `"\bfnrt`[i])
	}
	return fmt.Appendf(out, `\u%04x`, r)
}

func appendFloat[F float32 | float64](out []byte, value F) []byte {
	switch {
	case math.IsNaN(float64(value)):
		return appendString(out, "NaN")
	case math.IsInf(float64(value), 1):
		return appendString(out, "Infinity")
	case math.IsInf(float64(value), -1):
		return appendString(out, "-Infinity")
	}
	text, _ := json.Marshal(value) // it takes all other numbers
	return append(out, text...)
}

// decimalBytesMax bounds the time for the digits of a number. A longer one is shown as bytes.
const decimalBytesMax = 4 << 10

// appendDecimal writes all digits of unscaled × 10^-scale. The former is big-endian, in two's complement.
func appendDecimal(out, unscaled []byte, scale int64) []byte {
	number := new(big.Int).SetBytes(unscaled)
	if len(unscaled) > 0 && unscaled[0] >= 0x80 {
		number.Sub(number, new(big.Int).Lsh(big.NewInt(1), uint(8*len(unscaled))))
	}
	const placesMax = 50
	if scale < 0 || scale > placesMax {
		return fmt.Appendf(out, "%ve%d", number, -scale)
	}
	unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(scale), nil)
	return append(out, new(big.Rat).SetFrac(number, unit).FloatString(int(scale))...)
}
