package zookeeper

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/tools/fleet"
)

// TestSameAdminServer asks a leader and a follower for every command that Apache's server lists. Programs
// must find the same fields, with the same types.
func TestSameAdminServer(t *testing.T) {
	want, got := adminFields(t, foreign.Apache(t)), adminFields(t, nil)
	for _, field := range slices.Sorted(maps.Keys(want)) {
		if got[field] != want[field] && !adminDiffers.MatchString(field) {
			t.Errorf("%s: %q, Apache's server has %q", field, got[field], want[field])
		}
	}
	if len(want) < 200 {
		t.Errorf("only %d fields were compared", len(want))
	}
}

// adminDiffers matches the fields that docs/compatibility.md lists as different.
var adminDiffers = regexp.MustCompile(`^\w+ (monitor|system_properties|environment|initial_configuration)\.| restore status|reachable|fsync_threshold|non_mtls`)

// adminFields returns the status of each command, and the type of each field, by role and path.
func adminFields(t *testing.T, kind *fleet.Program) map[string]string {
	ctx := harness.Limited(t)
	f := harness.NewFleet(t, coordinators(kind, 2, map[string]string{"admin.enableServer": "true", "admin.serverAddress": "127.0.0.1", "syncLimit": "60"}))
	defer f.KillAll()
	var urls []string
	for _, node := range f.Members {
		address := porttest.Address(t)
		_, port, _ := net.SplitHostPort(address)
		urls = append(urls, "http://"+address+"/commands")
		if err := node.Set("admin.serverPort", port); err != nil {
			t.Fatal(err)
		}
	}
	harness.Start(t, f.Members...)
	fields := map[string]string{}
	for i, node := range f.Members {
		client, path := connectTo(ctx, t, node), fmt.Sprint("/n", i)
		for _, op := range []zkclient.Op{zkclient.Create(path, nil, zkclient.Ephemeral), zkclient.GetData(path, true)} {
			if r := client.Do(ctx, op); r.Err != nil {
				t.Fatal(r.Err)
			}
		}
		role := "follower"
		if _, text := get(ctx, t, urls[i]+"/leader"); strings.Contains(text, `"is_leader" : true`) {
			role = "leader"
		}
		_, index := get(ctx, t, urls[i])
		for _, link := range regexp.MustCompile(`>(\w+)</a>`).FindAllStringSubmatch(index+">unknown</a>", -1) {
			status, text := get(ctx, t, urls[i]+"/"+link[1])
			fields[role+" "+link[1]+" status"] = fmt.Sprint(status)
			var answer any
			if json.Unmarshal([]byte(text), &answer) == nil {
				addFields(fields, role+" "+link[1], answer)
			}
		}
	}
	return fields
}

// varies matches keys that are ids, times or paths.
var varies = regexp.MustCompile(`^(-?\d+|/.*)$`)

func addFields(fields map[string]string, path string, value any) {
	fields[path] = fmt.Sprintf("%T", value)
	switch value := value.(type) {
	case map[string]any:
		for key, inner := range value {
			addFields(fields, path+"."+varies.ReplaceAllString(key, "*"), inner)
		}
	case []any:
		for _, inner := range value {
			addFields(fields, path+"[]", inner)
		}
	}
}

func get(ctx context.Context, t *testing.T, url string) (status int, text string) {
	t.Helper()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(body)
}
