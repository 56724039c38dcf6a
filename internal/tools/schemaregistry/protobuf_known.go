package schemaregistry

import (
	"fmt"
	"path"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	// Schemas import these without a reference.
	_ "google.golang.org/protobuf/types/known/anypb"
	_ "google.golang.org/protobuf/types/known/apipb"
	_ "google.golang.org/protobuf/types/known/durationpb"
	_ "google.golang.org/protobuf/types/known/emptypb"
	_ "google.golang.org/protobuf/types/known/fieldmaskpb"
	_ "google.golang.org/protobuf/types/known/structpb"
	_ "google.golang.org/protobuf/types/known/timestamppb"
	_ "google.golang.org/protobuf/types/known/wrapperspb"
)

// isStandard reports whether a file is one of the library's, and not a schema that has taken its names.
func isStandard(file protoreflect.FileDescriptor) bool {
	standard, _ := protoregistry.GlobalFiles.FindFileByPath(file.Path()) // nil if there is none
	return standard == file
}

// builtIn returns one of the further files that Confluent's registry knows without a reference (ProtobufSchema.java).
func builtIn(name string) (text string, found bool) {
	numbered := func(head string, first int, items string) string {
		var body strings.Builder
		for i, item := range strings.Split(items, ",") {
			fmt.Fprintf(&body, "%s = %d;", item, first+i)
		}
		return head + "{" + body.String() + "}"
	}
	message := func(name, fields string) string { return numbered("message "+name, 1, fields) }
	enum := func(name, symbols string) string { return numbered("enum "+name, 0, symbols) }
	text, found = map[string]string{
		"confluent/type/decimal":      message("Decimal", "bytes value, uint32 precision, int32 scale"),
		"google/type/calendar_period": enum("CalendarPeriod", "CALENDAR_PERIOD_UNSPECIFIED, DAY, WEEK, FORTNIGHT, MONTH, QUARTER, HALF, YEAR"),
		"google/type/color": `import "google/protobuf/wrappers.proto";` +
			message("Color", "float red, float green, float blue, google.protobuf.FloatValue alpha"),
		"google/type/date": message("Date", "int32 year, int32 month, int32 day"),
		"google/type/datetime": `import "google/protobuf/duration.proto";` + message("TimeZone", "string id, string version") +
			message("DateTime", "int32 year, int32 month, int32 day, int32 hours, int32 minutes, int32 seconds, int32 nanos, "+
				"google.protobuf.Duration utc_offset, TimeZone time_zone"),
		"google/type/dayofweek": enum("DayOfWeek", "DAY_OF_WEEK_UNSPECIFIED, MONDAY, TUESDAY, WEDNESDAY, THURSDAY, FRIDAY, SATURDAY, SUNDAY"),
		"google/type/decimal":   message("Decimal", "string value"),
		"google/type/expr":      message("Expr", "string expression, string title, string description, string location"),
		"google/type/fraction":  message("Fraction", "int64 numerator, int64 denominator"),
		"google/type/interval": `import "google/protobuf/timestamp.proto";` +
			message("Interval", "google.protobuf.Timestamp start_time, google.protobuf.Timestamp end_time"),
		"google/type/latlng":         message("LatLng", "double latitude, double longitude"),
		"google/type/localized_text": message("LocalizedText", "string text, string language_code"),
		"google/type/money":          message("Money", "string currency_code, int64 units, int32 nanos"),
		"google/type/month": enum("Month", "MONTH_UNSPECIFIED, JANUARY, FEBRUARY, MARCH, APRIL, MAY, JUNE, JULY, AUGUST, "+
			"SEPTEMBER, OCTOBER, NOVEMBER, DECEMBER"),
		"google/type/phone_number": "message PhoneNumber {" + message("ShortCode", "string region_code, string number") +
			numbered("oneof kind", 1, "string e164_number, ShortCode short_code") + "string extension = 3; }",
		"google/type/postal_address": message("PostalAddress", "int32 revision, string region_code, string language_code, "+
			"string postal_code, string sorting_code, string administrative_area, string locality, string sublocality, "+
			"repeated string address_lines, repeated string recipients, string organization"),
		"google/type/quaternion": message("Quaternion", "double x, double y, double z, double w"),
		"google/type/timeofday":  message("TimeOfDay", "int32 hours, int32 minutes, int32 seconds, int32 nanos"),
	}[strings.TrimSuffix(name, ".proto")]
	return `syntax = "proto3"; package ` + strings.ReplaceAll(path.Dir(name), "/", ".") + ";" + text, found
}
