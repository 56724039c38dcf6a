package zookeeper

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/port"
	"understudy/internal/tools/fleet"
)

// TestSameReconfig compares the answers of ensembles of two. The voters stay, because Apache's servers
// close their connections when they get another role.
func TestSameReconfig(t *testing.T) {
	want, got := reconfigAnswers(t, foreign.Apache(t)), reconfigAnswers(t, nil)
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("ours:   %s\nApache: %s", got[i], want[i])
		}
	}
}

func reconfigAnswers(t *testing.T, kind *fleet.Program) (answers []string) {
	ctx := harness.Limited(t)
	f := harness.StartFleet(t, coordinators(kind, 2, map[string]string{
		"reconfigEnabled": "true", "syncLimit": "60", "DigestAuthenticationProvider.superDigest": znode.DigestID("super:secret").ID,
	}))
	defer f.KillAll()
	client := connectTo(ctx, t, f.Members[0])
	config := client.Do(ctx, zkclient.GetConfig(false))
	first, firstVersion, _ := strings.Cut(string(config.Data), "version=")
	answers = append(answers, fmt.Sprint("the first version is 0: ", firstVersion == "0")) // Apache's has the epoch of its election
	ports, err := port.Spare(4)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.NewReplacer("FIRST", first, "SEVEN", fmt.Sprintf("127.0.0.1:%d:%d", ports[0], ports[1]), "EIGHT", fmt.Sprintf("127.0.0.1:%d:%d", ports[2], ports[3]))
	ask := func(joining, leaving, all string, version int64) int64 {
		request := jute.ReconfigRequest{Joining: lines.Replace(joining), Leaving: leaving, NewMembers: lines.Replace(all), CurrentConfigID: version}
		r := client.Do(ctx, zkclient.Reconfig(request))
		for again := 2; again > 0 && errors.Is(r.Err, jute.NewConfigNoQuorum); again-- { // also if a follower lags
			r = client.Do(ctx, zkclient.Reconfig(request))
		}
		text := freePorts.ReplaceAllString(strings.Replace(string(r.Data), fmt.Sprintf("version=%x", int64(r.Stat.Mzxid)), "version=MZXID", 1), ":PORT")
		answers = append(answers, fmt.Sprintf("+%s -%s =%s: %v %q, version %d", joining, leaving, all, r.Err, text, r.Stat.Version))
		return int64(r.Stat.Mzxid)
	}
	ask("", "9", "", -1)
	client.Do(ctx, zkclient.Authenticate("digest", []byte("super:secret")))
	ask("", "9", "", 5)
	ask("", "2", "", -1)
	ask("nonsense", "", "", -1)
	ask("server.7=SEVEN", "", "", -1)
	ask("server.7=SEVEN:king;7", "", "", -1)
	ask("server.7=SEVEN;7,server.8=EIGHT;8", "", "", -1)
	version := ask("7=SEVEN:observer;7", "", "", int64(config.Stat.Mzxid))
	ask("server.8=EIGHT:observer;127.0.0.1:8", "7, 9", "", version)
	ask("", "8", "", version)
	ask("", "", "", -1)
	ask("", "", "FIRST,server.7=SEVEN:observer", -1)
	ask("", "", "FIRST", -1)
	ask("", "", "FIRST,group.1=1", -1)
	ask("", "", "FIRST,group.1=1:2,group.2=2", -1)
	ask("", "", "FIRST,group.4=2,group.3=1,weight.2=5", -1)
	ask("7=SEVEN:observer;7", "", "", -1)
	return answers
}

// TestSameGroups: by weight, one member of three continues alone, and one that has none is a follower.
func TestSameGroups(t *testing.T) {
	observe := func(kind *fleet.Program) string {
		ctx := harness.Limited(t)
		f := harness.StartFleet(t, coordinators(kind, 3, map[string]string{"group.1": "1:2", "group.2": "3", "weight.1": "2", "weight.3": "0", "syncLimit": "60"}))
		defer f.KillAll()
		list, _, _ := strings.Cut(string(connectTo(ctx, t, f.Members[2]).Do(ctx, zkclient.GetConfig(false)).Data), "version=")
		report, err := fleet.FourLetterWord(f.Members[2].Addr, "srvr")
		if err != nil {
			t.Fatal(err)
		}
		mode := regexp.MustCompile(`Mode: \w+`).FindString(report)
		f.Members[1].Kill()
		f.Members[2].Kill()
		written := connectTo(ctx, t, f.Members[0]).Do(ctx, zkclient.SetData("/", []byte("alone"), -1))
		return fmt.Sprintln(freePorts.ReplaceAllString(list, ":PORT"), mode, written.Err)
	}
	if want, got := observe(foreign.Apache(t)), observe(nil); got != want || !strings.HasSuffix(got, "Mode: follower <nil>\n") {
		t.Errorf("ours:\n%s\nApache:\n%s", got, want)
	}
}

var freePorts = regexp.MustCompile(`:\d{4,5}`)

func connectTo(ctx context.Context, t *testing.T, node *fleet.Node) *zkclient.Client {
	t.Helper()
	client, err := zkclient.Connect(ctx, zkclient.Config{Servers: node.Addr, SessionTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Abandon)
	return client
}

// coordinators describes an ensemble of a kind; nil is ours.
func coordinators(kind *fleet.Program, count int, properties map[string]string) fleet.Options {
	return fleet.Options{Binary: program, Program: kind, Members: count, Brokers: fleet.NoBrokers, MemberProperties: properties}
}
