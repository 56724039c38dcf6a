package faults

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// RequestKey returns the API key of a type of requests, by its name in Kafka's protocol or in Java:
// EndTxn, END_TXN and EndTxnRequest are the same. No name is AnyRequest.
func (l *List) RequestKey(name string) (int16, error) {
	if name == "" {
		return AnyRequest, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	var names []string
	for _, key := range l.served {
		known := kmsg.NameForKey(key)
		if folded(known) == folded(name) {
			return key, nil
		}
		names = append(names, known)
	}
	return 0, fmt.Errorf("there is no request %q that clients send: give %s", name, oneOf(names))
}

func folded(name string) string {
	return strings.TrimSuffix(strings.ToLower(strings.ReplaceAll(name, "_", "")), "request")
}

func oneOf(names []string) string {
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " or " + names[last]
}

// errorCodes bounds the codes of Kafka's protocol.
const errorCodes = 1000

// ErrorCode returns the code of an error, by its name in Kafka's documentation or its number.
func ErrorCode(name string) (int16, error) {
	number, err := strconv.Atoi(name)
	for code := int16(-1); code < errorCodes; code++ {
		known := kerr.TypedErrorForCode(code)
		if known == nil || known.Code != code {
			continue // success, or no such code
		}
		if err == nil && int(code) == number || strings.EqualFold(name, known.Message) || strings.EqualFold(name, ErrorName(code)) {
			return code, nil
		}
	}
	return 0, fmt.Errorf("there is no error %q: give a name or number of Kafka's protocol, such as NOT_LEADER_OR_FOLLOWER or NOT_ENOUGH_REPLICAS", name)
}

// ErrorName returns the name of an error code, as Kafka's documentation has it.
func ErrorName(code int16) string {
	if code == kerr.NotLeaderForPartition.Code {
		return "NOT_LEADER_OR_FOLLOWER" // since Kafka 2.6
	}
	return kerr.TypedErrorForCode(code).Message
}

// refusal returns the response that has an error code for everything that the request names: each
// partition, group and so on. It returns nil if a response of that version has no place for a code.
func refusal(body kmsg.Request, code int16) kmsg.Response {
	response := body.ResponseKind()
	fill(reflect.ValueOf(response).Elem(), reflect.ValueOf(body).Elem(), code)
	if fetch, ok := response.(*kmsg.FetchResponse); ok && isAboutSession(code) {
		fetch.Topics = nil
	} else if ok && len(fetch.Topics) > 0 {
		fetch.ErrorCode = 0 // clients do not pass that one on
	}
	response.SetVersion(body.GetVersion())
	arrived := body.ResponseKind()
	arrived.SetVersion(body.GetVersion())
	if err := arrived.ReadFrom(response.AppendTo(nil)); err != nil || !has(reflect.ValueOf(arrived).Elem(), code) {
		return nil
	}
	return response
}

// has reports whether a response, or a part of it, has an error code.
func has(response reflect.Value, code int16) bool {
	for i := range response.NumField() {
		field := response.Field(i)
		if response.Type().Field(i).Name == "ErrorCode" && field.Int() == int64(code) {
			return true
		}
		for j := 0; hasErrorCodes(field.Type()) && j < field.Len(); j++ {
			if has(field.Index(j), code) {
				return true
			}
		}
	}
	return false
}

// fill sets the fields of a response, or of a part of it. A part has the same names as the part of
// the request that it answers, and an error code.
func fill(response, request reflect.Value, code int16) {
	for i := range response.NumField() {
		field, name := response.Field(i), response.Type().Field(i).Name
		same := request.FieldByName(name)
		switch {
		case name == "ErrorCode":
			field.SetInt(int64(code))
		case hasErrorCodes(field.Type()):
			if !same.IsValid() || same.Kind() != reflect.Slice || same.Len() == 0 {
				same = firstList(request)
			}
			if same.IsValid() {
				field.Set(answers(field.Type(), same, code))
			}
		case same.IsValid() && same.Type() == field.Type() && field.CanSet():
			field.Set(same)
		}
	}
}

// hasErrorCodes reports whether a type is a list of parts that have an error code somewhere.
func hasErrorCodes(list reflect.Type) bool {
	if list.Kind() != reflect.Slice || list.Elem().Kind() != reflect.Struct {
		return false
	}
	for i := range list.Elem().NumField() {
		if field := list.Elem().Field(i); field.Name == "ErrorCode" || hasErrorCodes(field.Type) {
			return true
		}
	}
	return false
}

// firstList returns the first list of a request that is not empty. Some lists have another name in
// the response, such as CoordinatorKeys.
func firstList(request reflect.Value) reflect.Value {
	for i := range request.NumField() {
		if field := request.Field(i); field.Kind() == reflect.Slice && field.Type().Elem().Kind() != reflect.Uint8 && field.Len() > 0 {
			return field
		}
	}
	return reflect.Value{}
}

// answers returns a part of a response for each element of a list in the request.
func answers(list reflect.Type, asked reflect.Value, code int16) reflect.Value {
	parts := reflect.MakeSlice(list, asked.Len(), asked.Len())
	for i := range asked.Len() {
		part, element := parts.Index(i), asked.Index(i)
		if defaults, ok := part.Addr().Interface().(interface{ Default() }); ok {
			defaults.Default()
		}
		if element.Kind() == reflect.Struct {
			fill(part, element, code)
			continue
		}
		// The request has only a name or a number, such as that of a partition.
		named := false
		for j := range part.NumField() {
			field := part.Field(j)
			if name := part.Type().Field(j).Name; name == "ErrorCode" {
				field.SetInt(int64(code))
			} else if name == "ErrorMessage" {
				continue
			} else if kind := field.Type(); !named && kind == element.Type() {
				field.Set(element)
				named = true
			} else if !named && kind.Kind() == reflect.Pointer && kind.Elem() == element.Type() {
				pointer := reflect.New(element.Type())
				pointer.Elem().Set(element)
				field.Set(pointer)
				named = true
			}
		}
	}
	return parts
}
