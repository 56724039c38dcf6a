package protobuf

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/apipb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
	"google.golang.org/protobuf/types/known/sourcecontextpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/typepb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// standardFiles returns the files below google/protobuf by their paths. No reference replaces one of them.
var standardFiles = sync.OnceValue(func() map[string]file {
	files := map[string]file{}
	for _, built := range []protoreflect.FileDescriptor{
		descriptorpb.File_google_protobuf_descriptor_proto,
		anypb.File_google_protobuf_any_proto,
		apipb.File_google_protobuf_api_proto,
		durationpb.File_google_protobuf_duration_proto,
		emptypb.File_google_protobuf_empty_proto,
		fieldmaskpb.File_google_protobuf_field_mask_proto,
		sourcecontextpb.File_google_protobuf_source_context_proto,
		structpb.File_google_protobuf_struct_proto,
		timestamppb.File_google_protobuf_timestamp_proto,
		typepb.File_google_protobuf_type_proto,
		wrapperspb.File_google_protobuf_wrappers_proto,
	} {
		files[built.Path()] = file{descriptor: protodesc.ToFileDescriptorProto(built), built: built}
	}
	return files
})

func standardFile(path string) *file {
	if f, found := standardFiles()[path]; found {
		return &f
	}
	return nil
}

// IsStandard reports whether a file is one of google/protobuf, and not a schema that has taken its names.
func IsStandard(f protoreflect.FileDescriptor) bool { return standardFiles()[f.Path()].built == f }

// builtIn returns a file that schemas import without a reference, or nil.
func builtIn(name string) *file {
	base, hasSuffix := strings.CutSuffix(name, ".proto")
	text, found := builtInTexts()[base]
	if !found || !hasSuffix {
		return standardFile(name)
	}
	f, err := read(name, `syntax = "proto3"; package `+strings.ReplaceAll(path.Dir(name), "/", ".")+";"+text)
	if err != nil {
		panic(fmt.Sprintf("the built-in file %s: %v", name, err))
	}
	return f
}

// builtInPaths returns the paths of the built-in files by the full names of their types.
var builtInPaths = sync.OnceValue(func() map[string]string {
	names := slices.Collect(maps.Keys(standardFiles()))
	for base := range builtInTexts() {
		names = append(names, base+".proto")
	}
	paths := map[string]string{}
	for _, name := range names {
		f := builtIn(name).descriptor
		for _, m := range f.MessageType {
			paths[f.GetPackage()+"."+m.GetName()] = name
		}
		for _, enum := range f.EnumType {
			paths[f.GetPackage()+"."+enum.GetName()] = name
		}
	}
	return paths
})

// builtInTexts returns the declarations of the further files that clients send no reference for.
var builtInTexts = sync.OnceValue(func() map[string]string {
	numbered := func(head string, first int, items string) string {
		var body strings.Builder
		for i, item := range strings.Split(items, ", ") {
			fmt.Fprintf(&body, "%s = %d;", item, first+i)
		}
		return head + "{" + body.String() + "}"
	}
	message := func(name, fields string) string { return numbered("message "+name, 1, fields) }
	enum := func(name, symbols string) string { return numbered("enum "+name, 0, symbols) }
	meta := func(owner, name string) string {
		return numbered("extend google.protobuf."+owner+"Options", 1088, "Meta "+name+"_meta")
	}
	return map[string]string{
		// The facts of Confluent's files are from its Go client, confluent-kafka-go (Apache License 2.0).
		"confluent/meta": `import "google/protobuf/descriptor.proto";` +
			message("Meta", "string doc, map<string,string> params, repeated string tags, repeated Rule rules") +
			message("Rule", "string name, string doc, string expr, string sql") + meta("File", "file") +
			meta("Message", "message") + meta("Field", "field") + meta("Enum", "enum") + meta("EnumValue", "enum_value"),
		"confluent/types/decimal":     `import public "confluent/type/decimal.proto";`,
		"confluent/type/variant":      message("Variant", "bytes metadata, bytes value"),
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
	}
})
