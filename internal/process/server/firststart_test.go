package server_test

import (
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/coordination/member"
	"understudy/internal/coordination/zkclient"
)

// awaitedLine is a log that notes whether a line has had a text.
type awaitedLine struct {
	text string
	seen atomic.Bool
}

func (l *awaitedLine) Write(line []byte) (int, error) {
	if strings.Contains(string(line), l.text) {
		l.seen.Store(true)
	}
	return len(line), nil
}

func (m *machine) startUntilItLogs(text string) {
	m.t.Helper()
	log := &awaitedLine{text: text}
	_, converted := m.settings()
	converted.Logger = slog.New(slog.NewTextHandler(log, nil))
	var err error
	m.running, err = member.Start(m.t.Context(), converted)
	m.must(err)
	m.eventually(func() error {
		if !log.seen.Load() {
			return errors.New("not logged: " + text)
		}
		return nil
	})
}

// The line about the wait comes long after initLimit.
func TestRunningSingleServerPreventsANewEnsemble(t *testing.T) {
	longtest.Slow(t)
	all := newMachines(t, 3)
	all[0].configure().start()
	all[0].write()
	all[1].configure(lines(all...)).start()
	all[2].configure(lines(all...)).startUntilItLogs("answers, but not as a member")
	all[0].configure(lines(all...)).start()
	all[2].hasData()
}

func TestSingleServerIsFoundWithoutItsClientPort(t *testing.T) {
	longtest.Slow(t)
	all := newMachines(t, 3)
	for _, m := range all {
		m.line, _, _ = strings.Cut(m.line, ";")
	}
	all[0].configure(all[0].line).start()
	all[0].write()
	all[1].configure(lines(all...)).start()
	all[2].configure(lines(all...)).startUntilItLogs("answers, but not as a member")
	all[0].configure(lines(all...)).start()
	all[2].hasData()
}

func TestFirstStartCanAwaitAll(t *testing.T) {
	longtest.Slow(t)
	all := newMachines(t, 3)
	const key = "understudy.first.start.awaits.all=true"
	all[0].configure(key, lines(all...)).start()
	all[1].configure(key, lines(all...)).startUntilItLogs("waits for members that may have data")
	all[2].configure(key, lines(all...)).start()
	all[2].write()
}

func TestLateMemberKeepsItsOtherData(t *testing.T) {
	longtest.Slow(t)
	all := newMachines(t, 3)
	for _, m := range all {
		m.configure("readonlymode.enabled=true", lines(all...)).start()
	}
	late := all[2]
	late.awaitReady()
	late.write()
	late.stop()
	all[0].replaceDisk()
	all[1].replaceDisk()
	all[0].start()
	all[1].start()
	all[0].awaitReady()
	late.startUntilItLogs("it serves no clients")
	if answer, err := (zkclient.Config{}).FourLetterWord(t.Context(), late.addr, "isro"); answer != "null" {
		t.Errorf("it answers %q, %v", answer, err)
	}
	for i, part := range []member.Part{member.CopyState, member.CopyState, member.KeepState} {
		all[i].stop()
		all[i].beginAgain(part)
	}
	for _, m := range all {
		m.start()
	}
	all[0].hasData()
}
