package server_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/coordination/apache"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/member"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/process/config"
	"understudy/internal/process/server"
	"understudy/internal/security/keystore/testkeys"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/doctor"
)

func TestMain(m *testing.M) { longtest.Overlap(m) }

const reconfigurable = "reconfigEnabled=true\nstandaloneEnabled=false"

// machine is a coordinator in this process, with a zoo.cfg that an operator edits.
type machine struct {
	t       *testing.T
	number  int
	dir     string
	addr    string // for clients
	line    string
	second  string // port of the line
	running *member.Server
}

func newMachines(t *testing.T, count int) (all []*machine) {
	t.Parallel()
	for i := range count {
		m := &machine{t: t, number: i + 1, dir: t.TempDir(), addr: porttest.Address(t)}
		_, m.second, _ = strings.Cut(porttest.Address(t), ":")
		m.line = fmt.Sprintf("server.%d=%s:%s;%s", m.number, porttest.Address(t), m.second, m.addr)
		m.replaceDisk()
		t.Cleanup(m.stop)
		all = append(all, m)
	}
	return all
}

func lines(machines ...*machine) string {
	var text []string
	for _, m := range machines {
		text = append(text, m.line)
	}
	return strings.Join(text, "\n")
}

func (m *machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatalf("machine %d: %v", m.number, err)
	}
}

func (m *machine) data() string { return filepath.Join(m.dir, "data") }

func (m *machine) note() string {
	return filepath.Join(m.dir, fmt.Sprint("zoo.cfg.members.", m.number))
}

func (m *machine) replaceDisk() {
	m.stop()
	m.must(errors.Join(os.RemoveAll(m.data()), os.Mkdir(m.data(), 0o755)))
	m.must(os.WriteFile(filepath.Join(m.data(), "myid"), fmt.Append(nil, m.number), 0o644))
}

func (m *machine) configure(keys ...string) *machine {
	host, port, _ := strings.Cut(m.addr, ":")
	text := fmt.Sprintf("dataDir=%s\nclientPortAddress=%s\nclientPort=%s\ntickTime=100\ninitLimit=5\nsyncLimit=50\nmaxSessionTimeout=60000\n"+
		"skipACL=yes\n4lw.commands.whitelist=*\n%s\n", filepath.ToSlash(m.data()), host, port, strings.Join(keys, "\n"))
	m.must(os.WriteFile(filepath.Join(m.dir, "zoo.cfg"), []byte(text), 0o644))
	return m
}

func (m *machine) settings() (*config.Zoo, member.Config) {
	settings, _, err := config.LoadZoo(filepath.Join(m.dir, "zoo.cfg"), nil, false)
	m.must(err)
	return settings, server.Member(settings, slog.New(slog.NewTextHandler(m.t.Output(), nil)).With("on", m.number))
}

func (m *machine) tryStart() (err error) {
	m.stop()
	_, converted := m.settings()
	m.running, err = member.Start(m.t.Context(), converted)
	return err
}

func (m *machine) start() { m.t.Helper(); m.must(m.tryStart()) }

func (m *machine) stop() {
	if m.running != nil {
		m.must(m.running.Stop(context.Background()))
		m.running = nil
	}
}

// eventually polls: nothing announces what these tests wait for.
func (m *machine) eventually(check func() error) {
	m.t.Helper()
	err := check()
	for end := time.Now().Add(time.Minute); err != nil && time.Now().Before(end); err = check() {
		time.Sleep(20 * time.Millisecond)
	}
	m.must(err)
}

func (m *machine) awaitReady() {
	m.t.Helper()
	m.eventually(func() error {
		if ready, why := m.running.Ready(); !ready {
			return errors.New(why)
		}
		return nil
	})
}

// do repeats an operation until it succeeds.
func (m *machine) do(op zkclient.Op) (result zkclient.Result) {
	m.t.Helper()
	m.eventually(func() error {
		ctx, cancel := context.WithTimeout(m.t.Context(), 20*time.Second)
		defer cancel()
		client, err := zkclient.Connect(ctx, zkclient.Config{Servers: m.addr, SessionTimeout: 30 * time.Second})
		if err != nil {
			return err
		}
		defer client.Abandon()
		if result = client.Do(ctx, op); errors.Is(result.Err, jute.NodeExists) {
			return nil
		}
		return result.Err
	})
	return result
}

func (m *machine) write()   { m.t.Helper(); m.do(zkclient.Create("/kept", nil, 0)) }
func (m *machine) hasData() { m.t.Helper(); m.do(zkclient.GetData("/kept", false)) }

func (m *machine) reconfig(members string) {
	m.t.Helper()
	m.do(zkclient.Reconfig(jute.ReconfigRequest{NewMembers: strings.ReplaceAll(members, "\n", ","), CurrentConfigID: -1}))
}

func (m *machine) awaitMembers(count int) {
	m.t.Helper()
	m.eventually(func() error {
		if list := string(m.do(zkclient.GetConfig(false)).Data); strings.Count(list, "server.") != count {
			return errors.New(list)
		}
		return nil
	})
}

func (m *machine) backup() *apache.Backup {
	m.t.Helper()
	client, err := zkclient.Connect(m.t.Context(), zkclient.Config{Servers: m.addr, SessionTimeout: 30 * time.Second})
	m.must(err)
	defer client.Abandon()
	for file := []byte(nil); ; {
		piece := client.Do(m.t.Context(), zkclient.Backup(int64(len(file))))
		if m.must(piece.Err); len(piece.Data) == 0 {
			backup, err := apache.Unpack(file)
			m.must(err)
			return backup
		}
		file = append(file, piece.Data...)
	}
}

// grown returns an ensemble that has grown from one to three by reconfig. No zoo.cfg was brought up to date.
func grown(t *testing.T, keys ...string) []*machine {
	all := newMachines(t, 3)
	for i, m := range all {
		m.configure(append(keys, reconfigurable, lines(all[:i+1]...))...).start()
		all[0].write()
		all[0].reconfig(lines(all[:i+1]...))
		m.awaitReady()
	}
	all[0].eventually(func() error {
		for _, m := range all {
			note, _ := os.ReadFile(m.note())
			if _, list, _ := strings.Cut(string(note), `"list"`); strings.Count(list, "participant;") != 3 {
				return fmt.Errorf("member %d has noted %s", m.number, note)
			}
		}
		return nil
	})
	return all
}

func TestFirstMemberWithANewDisk(t *testing.T) {
	longtest.Slow(t)
	all := grown(t)
	all[1].stop()
	all[2].stop()
	all[0].replaceDisk()
	all[0].start()
	if _, why := all[0].running.Ready(); !strings.Contains(why, "waits for the other members") {
		t.Errorf("alone, it is %s", why)
	}
	settings, converted := all[0].settings()
	if said := converted.FirstMembers(settings.Members); !strings.Contains(said, "server.3=") {
		t.Errorf("it does not know its ensemble: %q", said)
	}
	all[1].start()
	all[2].start()
	all[0].awaitReady()
	all[0].hasData()
}

func TestRestoreKeepsTheMembers(t *testing.T) {
	longtest.Slow(t)
	all := grown(t)
	backup := all[0].backup()
	for _, m := range all {
		m.stop()
	}
	for _, m := range all {
		m.must(os.Remove(m.note())) // as in a folder that is read-only
		_, err := member.Restore(m.data(), backup)
		m.must(err)
	}
	for range 2 {
		for _, m := range all {
			m.start()
		}
		for _, m := range all {
			m.awaitReady()
			m.awaitMembers(3)
		}
	}
	all[0].stop()
	all[1].do(zkclient.SetData("/kept", nil, -1))
}

// TestRestoreWithOldLines: the backup knows the members, also if no reconfig has made them.
func TestRestoreWithOldLines(t *testing.T) {
	longtest.Slow(t)
	all := newMachines(t, 4)
	for _, m := range all[:3] {
		m.configure(lines(all[:3]...)).start()
	}
	all[0].write()
	backup, first := all[0].backup(), all[0]
	first.stop()
	check := func(what, list string, wantOthers int, wantOld bool) {
		t.Helper()
		settings, converted := first.configure(reconfigurable, list).settings()
		if others, old := converted.CompareMembers(settings.Members, backup); len(others) != wantOthers || old != wantOld {
			t.Errorf("%s: the backup's members are %v; the lines are old: %v", what, others.Numbers(), old)
		}
	}
	check("edited next to the data", lines(first), 3, false)
	first.replaceDisk()
	check("the same lines", lines(all[:3]...), 0, false)
	check("later lines", lines(all...), 3, false)
	check("other machines", "server.1=elsewhere:2888:3888", 3, false)
	check("from before a replacement", lines(first, all[1], all[3]), 3, true)
	check("on all interfaces", strings.Replace(first.line, "=127.0.0.1", "=0.0.0.0", 1), 3, true)
	check("the first line", lines(first), 3, true)
	all[1].stop()
	all[2].stop()
	first.configure(lines(first)).start()
	first.write()
	first.stop()
	check("it has run alone since", lines(first), 3, true)
}

func TestSingleParticipantGrowsWithTLS(t *testing.T) {
	longtest.Slow(t)
	ca, keys := testkeys.New(t), filepath.Join(t.TempDir(), "member.pem")
	ca.Issue(keys, "member")
	all := grown(t, "sslQuorum=true", "ssl.quorum.keyStore.location="+filepath.ToSlash(keys), "ssl.quorum.trustStore.location="+filepath.ToSlash(ca.Path))
	all[2].hasData()
}

// TestShrinkWithTLS: the member that leaves is needed for a majority while the others restart.
func TestShrinkWithTLS(t *testing.T) {
	longtest.Slow(t)
	ca, keys := testkeys.New(t), filepath.Join(t.TempDir(), "member.pem")
	ca.Issue(keys, "member")
	secure := "sslQuorum=true\nssl.quorum.keyStore.location=" + filepath.ToSlash(keys) + "\nssl.quorum.trustStore.location=" + filepath.ToSlash(ca.Path)
	all := newMachines(t, 3)
	for _, m := range all {
		m.configure(secure, lines(all...)).start()
	}
	for _, m := range all {
		m.write()
	}
	all[0].configure(secure, lines(all[:2]...)).start()
	all[1].stop()
	all[0].do(zkclient.SetData("/kept", nil, -1))
	all[1].configure(secure, lines(all[:2]...)).start()
	all[0].awaitMembers(2)
}

func TestSingleServerBecomesAnyMember(t *testing.T) {
	longtest.Slow(t)
	all := newMachines(t, 3)
	for _, m := range all { // two of them have no client
		m.configure().start()
		m.awaitReady()
	}
	all[2].write()
	for _, m := range all {
		m.configure(lines(all...)).start()
	}
	for _, m := range all {
		m.hasData()
		m.awaitMembers(3)
	}
	conf, err := zkclient.Config{}.FourLetterWord(t.Context(), all[0].addr, "conf")
	for _, want := range []string{"\ninitLimit=5\nsyncLimit=50\nelectionAlg=3\nelectionPort=" + all[0].second + "\nquorumPort=", "\npeerType=0\nmembership: \nserver.1=", "\nversion=0"} {
		if !strings.Contains(conf, want) {
			t.Errorf("conf lacks %q: %s%v", want, conf, err)
		}
	}
}

// TestMovedMemberUnderAnotherName: the member that takes the reconfig knows the others as localhost.
func TestMovedMemberUnderAnotherName(t *testing.T) {
	longtest.Slow(t)
	all := newMachines(t, 4)
	moved := all[3]
	moved.number, moved.line = 3, strings.Replace(moved.line, "server.4", "server.3", 1)
	moved.replaceDisk()
	all[0].configure(reconfigurable, strings.ReplaceAll(lines(all[:3]...), "=127.0.0.1", "=localhost")).start()
	all[1].configure(reconfigurable, lines(all[:3]...)).start()
	all[2].configure(reconfigurable, lines(all[:3]...)).start()
	all[2].write()
	all[2].stop()
	all[0].reconfig(lines(all[0], all[1], moved))
	moved.configure(reconfigurable, lines(all[0], all[1], moved)).start()
	moved.awaitReady()
	all[0].stop()
	moved.do(zkclient.SetData("/kept", nil, -1))
}

func TestTheFirstReconfigCanDependOnTheStat(t *testing.T) {
	longtest.Slow(t)
	all := newMachines(t, 3)
	for _, m := range all {
		m.configure(reconfigurable, lines(all...)).start()
	}
	config := all[0].do(zkclient.GetConfig(false))
	if version := fmt.Sprintf("version=%x", int64(config.Stat.Mzxid)); !strings.HasSuffix(string(config.Data), version) {
		t.Fatalf("the Stat has the %s, and the text is\n%s", version, config.Data)
	}
	all[0].do(zkclient.Reconfig(jute.ReconfigRequest{Leaving: "3", CurrentConfigID: int64(config.Stat.Mzxid)}))
	all[0].awaitMembers(2)
}

// TestReconfigChangesHosts gives running members other addresses of their machines. No file is edited.
func TestReconfigChangesHosts(t *testing.T) {
	longtest.Slow(t)
	probe, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Skip("this system has one loopback address")
	}
	_ = probe.Close()
	all := newMachines(t, 3)
	for _, m := range all {
		m.configure(reconfigurable, lines(all...)).start()
	}
	for i, host := range []string{"=127.0.0.2", "=127.0.0.2", "=localhost"} {
		all[i].line = strings.Replace(all[i].line, "=127.0.0.1", host, 1)
		all[0].reconfig(lines(all...))
	}
	for _, m := range all {
		m.write()
		m.do(zkclient.Sync("/"))
	}
	for _, m := range all {
		m.stop()
	}
	all[0].start()
	all[1].start()
	all[0].do(zkclient.SetData("/kept", nil, -1))
}

// TestDoctorSeesAListThatDoesNotCount: most members are to be replaced through zoo.cfg.
func TestDoctorSeesAListThatDoesNotCount(t *testing.T) {
	longtest.Slow(t)
	all := newMachines(t, 5)
	for _, m := range all[:3] {
		m.configure(lines(all[:3]...)).start()
	}
	all[0].write()
	next := []*machine{all[3], all[4], all[0]}
	for _, m := range next {
		m.configure(lines(next...)).start()
		m.awaitReady()
	}
	all[0].eventually(func() error {
		asked := admin.AskEnsemble(t.Context(), zkclient.Config{Servers: all[3].addr + "," + all[4].addr + "," + all[0].addr})
		found := fmt.Sprint(doctor.CheckEnsemble(asked))
		if !strings.Contains(found, "not on the ensemble's list [1 2 3], and do not vote: "+all[3].addr) || !strings.Contains(found, "server.2") {
			return errors.New(found)
		}
		if needed := doctor.CallRoll(asked).Needed(); !slices.Equal(needed, []string{all[0].addr}) {
			return fmt.Errorf("needed: %v", needed)
		}
		return nil
	})
}

// TestDoctorSeesAShrinkThatHasNotHappened: only the member that is asked has the shorter list in its zoo.cfg.
func TestDoctorSeesAShrinkThatHasNotHappened(t *testing.T) {
	longtest.Slow(t)
	all := newMachines(t, 3)
	for _, m := range all {
		m.configure(lines(all...)).start()
	}
	for _, m := range all {
		m.write()
	}
	all[0].configure(lines(all[:2]...)).start()
	all[0].awaitMembers(3)
	var names []string
	for _, m := range all {
		names = append(names, m.addr, m.addr, strings.Replace(m.addr, "127.0.0.1", "localhost", 1))
	}
	all[0].eventually(func() error {
		ask := func(names ...string) string {
			return fmt.Sprint(doctor.CheckEnsemble(admin.AskEnsemble(t.Context(), zkclient.Config{Servers: strings.Join(names, ",")})))
		}
		if found := ask(all[0].addr); !strings.Contains(found, "server.3") {
			return errors.New(found)
		}
		if found := ask(names...); strings.Contains(found, "do not belong together") {
			return errors.New(found)
		}
		return nil
	})
}

func TestLostLogDisk(t *testing.T) {
	longtest.Slow(t)
	m := newMachines(t, 1)[0]
	logs := filepath.Join(m.dir, "logs")
	m.configure("dataLogDir=" + filepath.ToSlash(logs)).start()
	m.write()
	backup := m.backup()
	m.stop()
	m.must(os.RemoveAll(logs))
	if err := m.tryStart(); err == nil || !strings.Contains(err.Error(), "dataLogDir") || !strings.Contains(err.Error(), "restore") {
		t.Errorf("the start says %v", err)
	}
	_, err := member.Restore(m.data(), backup)
	m.must(err)
	m.start()
	m.hasData()
	if err := member.CheckLogDir(t.TempDir(), logs); err == nil || member.CheckLogDir(m.data(), logs) != nil {
		t.Errorf("for a new dataDir, the old log is: %v", err)
	}
	for range 2 { // next to the folder import of the time before
		m.stop()
		_, err := member.BeginAgain(m.data(), member.KeepState)
		m.must(err)
		m.start()
		m.hasData()
	}
}

func TestFirstStartWithoutAMember(t *testing.T) {
	longtest.Slow(t)
	all := newMachines(t, 3)
	for _, m := range all[:2] {
		_, err := member.BeginAgain(m.data(), member.NoState)
		m.must(err)
		m.configure(lines(all...)).start()
	}
	all[0].write()
	all[0].stop()
	if _, err := member.BeginAgain(all[0].data(), member.NoState); err == nil {
		t.Error("a member with data is declared empty")
	}
}

// TestNewDiskInAnotherPlace: the note next to zoo.cfg counts although dataDir has changed.
func TestNewDiskInAnotherPlace(t *testing.T) {
	longtest.Slow(t)
	first := grown(t)[0]
	settings, converted := first.settings()
	converted.DataDir = t.TempDir()
	if said := converted.FirstMembers(settings.Members); !strings.Contains(said, "server.3=") {
		t.Errorf("it does not know its ensemble: %q", said)
	}
}

func (m *machine) beginAgain(part member.Part) {
	m.t.Helper()
	_, converted := m.settings()
	m.must(converted.CheckPart(part))
	_, err := member.BeginAgain(m.data(), part)
	m.must(err)
}

// TestKeepWithoutAVote is refused, and the steps that the refusal names work.
func TestKeepWithoutAVote(t *testing.T) {
	longtest.Slow(t)
	for _, role := range []string{"removed", "observer"} {
		t.Run(role, func(t *testing.T) {
			all := grown(t)
			list, last := lines(all[:2]...), all[2]
			if role == "observer" {
				list += "\n" + strings.Replace(last.line, ";", ":observer;", 1)
			}
			all[0].reconfig(list)
			for _, m := range all {
				m.eventually(func() error {
					note, _ := os.ReadFile(filepath.Join(m.data(), "understudy-members.json"))
					if _, noted, _ := strings.Cut(string(note), `"list"`); strings.Count(noted, `"role":"participant"`) != 2 {
						return errors.New(noted)
					}
					return nil
				})
			}
			for _, m := range all {
				m.stop()
			}
			if _, converted := last.settings(); !strings.Contains(fmt.Sprint(converted.CheckPart(member.KeepState)), "server.3 has no vote") {
				t.Fatal("the state is to be kept where no ensemble can begin with it")
			}
			last.must(os.CopyFS(filepath.Join(all[0].data(), "import"), os.DirFS(last.data())))
			for i, part := range []member.Part{member.ImportState, member.CopyState, member.CopyState} {
				all[i].beginAgain(part)
			}
			for _, m := range all {
				m.start()
			}
			for _, m := range all {
				m.hasData()
			}
		})
	}
}

// TestTwoServersWithData are configured as one ensemble, and the third member copies the wrong one. The steps that
// the log names work.
func TestTwoServersWithData(t *testing.T) {
	longtest.Slow(t)
	all := newMachines(t, 3)
	all[0].configure().start()
	all[0].write()
	all[1].configure().start()
	all[1].do(zkclient.Create("/trial", nil, 0))
	for _, m := range []*machine{all[1], all[2], all[0]} {
		m.configure(lines(all...)).start()
		m.eventually(func() error {
			if _, why := m.running.Ready(); !strings.Contains(why, "new list") && !strings.Contains(why, "another ensemble") {
				return errors.New(why)
			}
			return nil
		})
	}
	all[0].eventually(func() error {
		if _, why := all[0].running.Ready(); !strings.Contains(why, "another ensemble") {
			return errors.New(why)
		}
		return nil
	})
	for _, m := range all {
		m.stop()
	}
	for i, part := range []member.Part{member.KeepState, member.CopyState, member.CopyState} {
		all[i].beginAgain(part)
	}
	for _, m := range all {
		m.start()
	}
	for _, m := range all {
		m.hasData()
		m.awaitMembers(3)
	}
}

// TestLeaderLeavesForALateMember: only the followers get the new lines, so the leader and the new member do not know each other.
func TestLeaderLeavesForALateMember(t *testing.T) {
	longtest.Slow(t)
	all := newMachines(t, 4)
	for _, m := range all[:3] {
		m.configure(lines(all[:3]...)).start()
	}
	all[0].write()
	next := slices.DeleteFunc(slices.Clone(all), func(m *machine) bool { return m.running != nil && m.mode() == "leader" })
	for _, m := range next {
		m.configure(lines(next...)).start()
		m.awaitReady()
	}
	last := all[3]
	last.eventually(func() error {
		if mode := last.mode(); mode == "observer" {
			return errors.New(mode)
		}
		return nil
	})
}

func (m *machine) mode() string {
	m.awaitReady()
	return admin.GlanceAtEnsemble(m.t.Context(), zkclient.Config{Servers: m.addr})[0].Mode
}

// TestEnsembleOfOne: without reconfig, it needs no port for members, and keeps the data of a single server.
func TestEnsembleOfOne(t *testing.T) {
	m := newMachines(t, 1)[0]
	const line = "server.1=unknown.invalid:2888:3888"
	m.configure(line).start()
	m.write()
	m.configure(line, "standaloneEnabled=false").start()
	m.hasData()
	if mode, list := m.mode(), string(m.do(zkclient.GetConfig(false)).Data); mode != "leader" || !strings.HasPrefix(list, line) {
		t.Errorf("it reports %s, and the list %q", mode, list)
	}
}

// TestKeptStateIsChosen: only the operator's choice protects a single server from the claims of another ensemble.
func TestKeptStateIsChosen(t *testing.T) {
	longtest.Slow(t)
	all := grown(t)
	for _, m := range all {
		m.stop()
	}
	kept := all[0].configure(reconfigurable, strings.Replace(all[0].line, ":"+all[0].second+";", ":2;", 1)) // the note no longer counts
	kept.beginAgain(member.KeepState)
	kept.start()
	kept.awaitReady()
	_, converted := kept.settings() // it restarts with a log that the test reads
	log := &awaitedLog{text: "another ensemble counts|an earlier ensemble", found: make(chan struct{}, 1)}
	converted.Logger = slog.New(slog.NewTextHandler(log, nil))
	kept.stop()
	var err error
	kept.running, err = member.Start(t.Context(), converted)
	kept.must(err)
	all[1].start()
	<-log.found
	kept.hasData()
}

// awaitedLog signals a line that matches a regular expression.
type awaitedLog struct {
	text  string
	found chan struct{}
}

func (l *awaitedLog) Write(line []byte) (int, error) {
	if regexp.MustCompile(l.text).Match(line) {
		select {
		case l.found <- struct{}{}:
		default:
		}
	}
	return len(line), nil
}
