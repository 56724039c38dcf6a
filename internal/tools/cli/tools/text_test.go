package tools

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
)

// A name with the codes of a terminal is printed, and not obeyed. It takes one line of the table.
func TestTablesEscapeControlCharacters(t *testing.T) {
	var out bytes.Buffer
	Columns(&out, [][]string{{"GROUP", "STATE"}, {"a\x1b[2J\nb", "Empty"}}, []int{1, 0}, " ")
	want := "GROUP       STATE\n" + `a\x1b[2J\nb Empty` + "\n"
	if out.String() != want {
		t.Errorf("got\n%q, want\n%q", out.String(), want)
	}
}

func TestReadOffsets(t *testing.T) {
	path := filepath.Join(t.TempDir(), "offsets.csv")
	for _, test := range []struct {
		text   string
		groups []string
		want   map[string]int64 // of partition 3 of songs, by group
	}{
		{"songs,3,7\n\n", []string{"g"}, map[string]int64{"g": 7}},
		{"a,songs,3,7\r\nb, songs, 3, 8\r\n", []string{"a", "b"}, map[string]int64{"a": 7, "b": 8}},
		{"\"a,b\",songs,3,7\n", []string{"a,b", "c"}, map[string]int64{"a,b": 7}},
		{"a,songs,3\n", []string{"a", "b"}, nil},
		{"songs,x,7\n", []string{"a"}, nil},
	} {
		if err := os.WriteFile(path, []byte(test.text), 0o600); err != nil {
			t.Fatal(err)
		}
		plan, err := readOffsets(path, test.groups)
		if (err != nil) != (test.want == nil) || len(plan) != len(test.want) {
			t.Errorf("%q: %v, %v", test.text, plan, err)
		}
		for group, offset := range test.want {
			if got := plan[group][cluster.TopicPartition{Topic: "songs", Partition: 3}]; got != offset {
				t.Errorf("%q: group %s continues at %d", test.text, group, got)
			}
		}
	}
}

// Scripts search the output for these names, because some tools exit with 0 after an error.
func TestErrorsHaveTheNamesOfJavaExceptions(t *testing.T) {
	t.Parallel()
	for err, name := range map[*kerr.Error]string{
		kerr.TopicAuthorizationFailed:    "TopicAuthorizationException",
		kerr.GroupAuthorizationFailed:    "GroupAuthorizationException",
		kerr.UnknownServerError:          "UnknownServerException",
		kerr.KafkaStorageError:           "KafkaStorageException",
		kerr.InvalidTopicException:       "InvalidTopicException",
		kerr.DelegationTokenAuthDisabled: "DelegationTokenDisabledException",
	} {
		if got, want := javaError(err), "org.apache.kafka.common.errors."+name+": "+err.Error(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
