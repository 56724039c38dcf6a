package wire

import (
	"reflect"

	"understudy/internal/platform/javatext"
)

// replaceIllFormed makes UTF-8 of all strings of a message, as Apache's brokers do. Names that clients
// choose get into znodes, metrics and JSON, where other programs refuse a whole document that is not
// UTF-8.
func replaceIllFormed(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			replaceIllFormed(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				replaceIllFormed(v.Field(i))
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return
		}
		for i := range v.Len() {
			replaceIllFormed(v.Index(i))
		}
	case reflect.String:
		v.SetString(javatext.Decode([]byte(v.String())))
	}
}
