package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
)

// damage is a change that was made to a file.
type damage struct {
	node *fleet.Node
	path string
	what string
}

// fileKind names the files that can be damaged, and where a server has them.
type fileKind struct {
	name, title string
	scope       kind
	// match selects files by their path below the data directory. partition is the directory of the
	// partition that is damaged.
	match func(path, partition string) bool
	which age
}

// age limits which files of a kind can be chosen.
type age int

const (
	anyAge age = iota
	cold       // not the newest
	newest
)

var fileKinds = []fileKind{
	{"log", "log segment", broker, func(path, partition string) bool {
		return filepath.Dir(path) == partition && strings.HasSuffix(path, ".log")
	}, cold},
	{"index", "index", broker, func(path, partition string) bool {
		return filepath.Dir(path) == partition && (strings.HasSuffix(path, ".index") || strings.HasSuffix(path, ".timeindex"))
	}, anyAge},
	{"checkpoint", "checkpoint", broker, func(path, partition string) bool {
		return strings.HasSuffix(path, "-checkpoint") && (filepath.Dir(path) == partition || filepath.Dir(path) == ".")
	}, anyAge},
	{"wal", "write-ahead log", member, func(path, _ string) bool { return strings.HasSuffix(path, ".wal") }, anyAge},
	{"snapshot", "snapshot", both, func(path, partition string) bool {
		return strings.HasSuffix(path, ".snapshot") && (filepath.Dir(path) == partition || filepath.Base(filepath.Dir(path)) == "snapshot")
	}, newest},
}

// candidates returns the files of a kind that a server has and that are not empty.
func candidates(node *fleet.Node, k fileKind, partition string) ([]string, error) {
	root := node.DataDir()
	var found []string
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // removed since then
		}
		if err != nil || entry.IsDir() {
			return err
		}
		below, err := filepath.Rel(root, path)
		if err != nil || !k.match(below, partition) {
			return err
		}
		if info, err := entry.Info(); err == nil && info.Size() > 0 {
			found = append(found, path)
		}
		return nil
	})
	if last := len(found) - 1; last > 0 { // WalkDir is in the order of names, and these are offsets
		switch k.which {
		case cold:
			found = found[:last]
		case newest:
			found = found[last:]
		}
	}
	return found, err
}

// awaitFiles waits until every server that can be a victim has a file to be damaged. Indexes get
// their content when a segment is full, and snapshots are written after enough writes.
func (s *stage) awaitFiles(ctx context.Context, k fileKind) error {
	ctx, cancel := context.WithTimeout(ctx, stageBound)
	defer cancel()
	partition := fmt.Sprintf("%s-%d", loadTopic, damagedPartition)
	nodes, _ := everybody(s, k.scope)
	for _, node := range nodes {
		for {
			files, err := candidates(node, k, partition)
			if err != nil {
				return err
			}
			if len(files) > 0 {
				break
			}
			if err := fleet.Sleep(ctx, 50*time.Millisecond); err != nil {
				return fmt.Errorf("%s has no %s yet: %w", node.Name, k.title, err)
			}
		}
	}
	return nil
}

// harm damages one file of each victim.
func (s *stage) harm(k fileKind, how func(*stage, *os.File, int64) (string, error)) error {
	partition := fmt.Sprintf("%s-%d", loadTopic, damagedPartition)
	for _, node := range s.victims {
		files, err := candidates(node, k, partition)
		if err != nil {
			return err
		}
		if len(files) == 0 {
			return fmt.Errorf("%s has no %s", node.Name, k.title)
		}
		path := files[s.random.IntN(len(files))]
		file, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		info, err := file.Stat()
		var what string
		if err == nil {
			what, err = how(s, file, info.Size())
		}
		if err := errors.Join(err, file.Close()); err != nil {
			return err
		}
		s.damaged = append(s.damaged, damage{node, path, what})
		below, _ := filepath.Rel(node.DataDir(), path)
		s.note("%s: %s, %s", node.Name, below, what)
	}
	return nil
}

// damagedPartition is the partition whose files are damaged: one that the first broker of the cast leads.
const damagedPartition = 0

func flip(s *stage, file *os.File, size int64) (string, error) {
	at, bit := s.random.Int64N(size), s.random.IntN(8)
	var b [1]byte
	if _, err := file.ReadAt(b[:], at); err != nil {
		return "", err
	}
	b[0] ^= 1 << bit
	_, err := file.WriteAt(b[:], at)
	return fmt.Sprintf("bit %d of byte %d of %d flipped", bit, at, size), err
}

func truncate(s *stage, file *os.File, size int64) (string, error) {
	to := s.random.Int64N(size)
	return fmt.Sprintf("cut from %d to %d bytes", size, to), file.Truncate(to)
}

// lead makes the victim lead the damaged partition, so that its files are read, and reads the
// partition back. A victim that does not take over has found its damage, or is down.
func lead(ctx context.Context, s *stage) error {
	s.takeLead(ctx)
	s.readDamaged(ctx)
	return nil
}

func (s *stage) takeLead(ctx context.Context) {
	if len(s.victims) > 1 || rig.ServerOf(s.victims[0]).Member {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := s.makeLeader(bounded, s.victims[0], damagedPartition); err != nil {
		s.note("%s does not lead the damaged partition: %v", s.victims[0].Name, err)
	}
}

// awaitFound waits for a running server to find its damage. A server does not check its own writes
// when they are read, because they are in the page cache. The scrubber finds the damage.
func (s *stage) awaitFound(ctx context.Context) {
	began := time.Now()
	for time.Since(began) < scrubRound {
		if len(s.quotes()) >= len(s.victims) {
			s.note("found after %.1f s", time.Since(began).Seconds())
			return
		}
		if fleet.Sleep(ctx, 50*time.Millisecond) != nil {
			return
		}
	}
	s.note("not found while it ran")
}

// scrubRound is how long the scrubber may take to find damage: its pause, and the time to read.
const scrubRound = 13 * time.Second

// readDamaged reads the damaged partition. It only notes an error: the account at the end finds
// records that cannot be read.
func (s *stage) readDamaged(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 6*time.Second)
	defer cancel()
	if _, err := s.Load.ReadBack(ctx, damagedPartition); err != nil {
		s.note("reading the damaged partition: %s", strings.ReplaceAll(err.Error(), "\n", "; "))
	}
}

// makeLeader puts a broker first among a partition's replicas and has the preferred leader
// elected.
func (s *stage) makeLeader(ctx context.Context, node *fleet.Node, partition int32) error {
	admin := s.Load.Admin()
	order := []int32{int32(node.ID)}
	for _, other := range s.Brokers {
		if other != node {
			order = append(order, int32(other.ID))
		}
	}
	var request kadm.AlterPartitionAssignmentsReq
	request.Assign(loadTopic, partition, order)
	var topics kadm.TopicsSet
	topics.Add(loadTopic, partition)
	return fleet.Poll(ctx, 100*time.Millisecond, func() error {
		if _, err := admin.AlterPartitionAssignments(ctx, request); err != nil {
			return err
		}
		if _, err := admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, topics); err != nil {
			return err
		}
		leaders, err := s.Load.Leaders(ctx)
		if err == nil && leaders[partition] != int32(node.ID) {
			err = fmt.Errorf("broker %d leads", leaders[partition])
		}
		return err
	})
}

// damageFaults are a flip while the server runs, a flip while it is down, and a truncation
// while it is down, of each kind of file.
func damageFaults() (rows []*fault) {
	for _, k := range fileKinds {
		members := map[string]string{}
		if k.name == "snapshot" {
			members["snapCount"] = "80"
		}
		warmUp := time.Duration(0)
		switch k.name {
		case "checkpoint":
			warmUp = checkpointed
		case "snapshot":
			warmUp = 3 * time.Second
		}
		row := func(name, title string) *fault {
			rows = append(rows, &fault{
				name: name, title: title, scope: k.scope, members: members, warmUp: warmUp,
				prepare: func(ctx context.Context, s *stage) error { return s.awaitFiles(ctx, k) },
				action:  rig.Kill, hold: damageHold, after: lead, mayRefuse: true,
			})
			return rows[len(rows)-1]
		}
		running := row("flip-"+k.name, "bit flip in the "+k.title+" of a running server, then kill -9")
		running.before = func(ctx context.Context, s *stage) error {
			if err := s.harm(k, flip); err != nil {
				return err
			}
			s.takeLead(ctx)
			if k.name == "log" {
				s.awaitFound(ctx)
			}
			s.readDamaged(ctx)
			return fleet.Sleep(ctx, damageHold)
		}
		down := row("flip-"+k.name+"-down", "bit flip in the "+k.title+" of a killed server")
		down.strike = func(_ context.Context, s *stage) error { return s.harm(k, flip) }
		cut := row("cut-"+k.name, "truncation of the "+k.title+" of a killed server")
		cut.strike = func(_ context.Context, s *stage) error { return s.harm(k, truncate) }
		switch k.name {
		case "log":
			cut.strike = func(_ context.Context, s *stage) error { return s.harm(k, cutLog) }
			cut.losesRecords = "Every replica was truncated, so no copy is left of the records after the last cut"
		case "wal":
			cut.losesRecords = "A truncated log looks like one whose last write was torn, and here the logs of all members are truncated"
			cut.losesZnodes = cut.losesRecords
		}
	}
	return rows
}

const (
	damageHold = 300 * time.Millisecond
	// checkpointed is long enough for the high watermarks to be written, which happens every 5 s.
	checkpointed = 6 * time.Second
)

// reason is the message of a server that refused to start.
func (s *stage) reason(node *fleet.Node) string {
	for _, d := range s.damaged {
		if said := lineWith(s.said(node), filepath.Base(d.path)); d.node == node && said != "" {
			return said
		}
	}
	return lastComplaint(s.said(node))
}

// removeIt is in the refusals that ask for the damaged file to be removed.
const removeIt = "remove it to start without it"

// remedy does what an operator does with a server that refuses to start because of damaged files,
// while the others work. It follows the message: it removes the file, or gives the server an empty
// directory, which the others fill.
func (s *stage) remedy(node *fleet.Node) error {
	for _, d := range s.damaged {
		if d.node == node && strings.Contains(s.reason(node), removeIt) {
			s.note("%s: the damaged file was removed, as it asks", node.Name)
			return os.Remove(d.path)
		}
	}
	s.note("%s was given an empty directory", node.Name)
	return emptyDisk(node)
}

// emptyDisk removes everything from a server's data directory that an operator would not write into
// a new one.
func emptyDisk(node *fleet.Node) error {
	entries, err := os.ReadDir(node.DataDir())
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if entry.Name() != "myid" {
			if err := os.RemoveAll(filepath.Join(node.DataDir(), entry.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}

// quotes returns the log lines of damaged servers about the damage: those that name the file, and
// warnings that name the partition.
func (s *stage) quotes() (lines []string) {
	for _, d := range s.damaged {
		base, count := filepath.Base(d.path), 0
		for _, line := range s.said(d.node) {
			if count < 2 && strings.Contains(line, base) && !slices.Contains(lines, short(line)) {
				lines, count = append(lines, short(line)), count+1
			}
		}
		if count > 0 {
			continue
		}
		for _, line := range s.said(d.node) {
			warns := strings.Contains(line, `"level":"WARN"`) || strings.Contains(line, `"level":"ERROR"`)
			if count < 2 && warns && strings.Contains(line, filepath.Base(filepath.Dir(d.path))) {
				lines, count = append(lines, short(line)), count+1
			}
		}
	}
	return lines
}

// lineWith is the first warning or error that holds a text, "" if none does.
func lineWith(lines []string, text string) string {
	for _, line := range lines {
		if strings.Contains(line, text) {
			return short(line)
		}
	}
	return ""
}

// lastComplaint is the last warning or error among log lines.
func lastComplaint(lines []string) string {
	for _, line := range slices.Backward(lines) {
		if strings.Contains(line, `"level":"WARN"`) || strings.Contains(line, `"level":"ERROR"`) {
			return short(line)
		}
	}
	return "it logged nothing"
}

// short is a log line without its time.
func short(line string) string {
	var fields map[string]any
	if json.Unmarshal([]byte(line), &fields) != nil {
		return strings.TrimSpace(line)
	}
	delete(fields, "time")
	var text strings.Builder
	for _, key := range []string{"level", "msg"} {
		fmt.Fprintf(&text, "%v ", fields[key])
		delete(fields, key)
	}
	var rest []string
	for key, value := range fields {
		rest = append(rest, fmt.Sprintf("%s=%v", key, value))
	}
	slices.Sort(rest)
	return text.String() + strings.Join(rest, " ")
}
