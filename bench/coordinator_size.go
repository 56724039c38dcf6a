package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"understudy/internal/tools/fleet"
)

const (
	// settleFor is the time without requests before memory is measured. Servers return garbage in it.
	settleFor = 12 * time.Second
	// busySessions is how many sessions work, or are opened, at the same time.
	busySessions = 64
	watchRounds  = 21
	// A writer makes snapshotWrites writes, and its server a snapshot after each snapshotEvery.
	snapshotWrites, snapshotEvery = 10_000, 2_000
)

// singleServer is a coordinator that runs alone, with the figures that were measured of it.
type singleServer struct {
	fleet   *fleet.Fleet
	node    *fleet.Node
	figures []coordinatorFigure
}

type coordinatorFigure struct {
	what  string
	value float64
}

func (s *singleServer) note(what string, value float64) {
	s.figures = append(s.figures, coordinatorFigure{what, value})
}

func (s *singleServer) noteTime(what string, d time.Duration) { s.note(what+", ms", d.Seconds()*1000) }

// compareSingleServers measures a new server of each program, and prints their figures side by side.
func compareSingleServers(ctx context.Context, r *run, title string, measure func(*singleServer) error) error {
	var columns [][]coordinatorFigure
	err := r.each("coordinator", func(dir string, program *fleet.Program) error {
		options := fleetOptions(dir, program, 1, fleet.NoBrokers)
		options.MemberProperties = map[string]string{"maxSessionTimeout": fmt.Sprint(longSessionMs), "clientPortListenBacklog": "1024"}
		f, err := startFleet(ctx, options)
		if err != nil {
			return err
		}
		defer f.KillAll()
		defer context.AfterFunc(ctx, f.KillAll)()
		s := &singleServer{fleet: f, node: f.Members[0]}
		err = measure(s)
		columns = append(columns, s.figures)
		return err
	})
	if err != nil {
		return err
	}
	fmt.Printf("\n%-64s %12s %18s %8s\n", "one server, "+title, "understudy", "Apache ZooKeeper", "ratio")
	for i, ours := range columns[0] {
		fmt.Printf("%-64s %12.1f", ours.what, ours.value)
		if len(columns) > 1 {
			fmt.Printf(" %18.1f %8.2f", columns[1][i].value, ours.value/columns[1][i].value)
		}
		fmt.Println()
	}
	return nil
}

// settledKiB is the server's memory after some quiet time.
func (s *singleServer) settledKiB() (float64, error) {
	kib, err := idleMemory(settleFor, s.node.Process())
	return float64(kib), err
}

// measureSessions opens sessions that read once, and then send a ping as idle clients do. After that they
// watch a znode.
func (s *singleServer) measureSessions(count int) error {
	writer, err := connectSession(s.node.Addr, "/watched")
	if err != nil {
		return err
	}
	defer writer.conn.Close()
	before, err := s.settledKiB()
	if err != nil {
		return err
	}
	sessions := make([]*rawSession, count)
	defer func() {
		for _, session := range sessions {
			if session != nil {
				session.conn.Close()
			}
		}
	}()
	err = eachBusily(count, func(i int) (err error) {
		if sessions[i], err = openSession(s.node.Addr, writer.path, 256); err != nil {
			return err
		}
		return sessions[i].do(sessions[i].request("getData"))
	})
	if err != nil {
		return err
	}
	if err := allSend(sessions, "ping"); err != nil {
		return err
	}
	after, err := s.settledKiB()
	if err != nil {
		return err
	}
	s.note("memory (VmRSS) with the idle sessions, MiB", after/1024)
	s.note("memory that an idle session adds, KiB", (after-before)/float64(count))
	wall, cpu, err := measureWatchers(clockOf(s.fleet), sessions,
		func() error { return allSend(sessions, "watch") }, func() error { return writer.do(writer.request("setData")) })
	s.noteTime("all watch one znode: until the last one knows, median", wall)
	s.noteTime("the server's CPU time for that, mean", cpu)
	return err
}

func allSend(sessions []*rawSession, operation string) error {
	return eachBusily(len(sessions), func(i int) error { return sessions[i].do(sessions[i].request(operation)) })
}

func eachBusily(count int, do func(i int) error) error {
	var group errgroup.Group
	group.SetLimit(busySessions)
	for i := range count {
		group.Go(func() error { return do(i) })
	}
	return group.Wait()
}

// measureWatchers returns the median time from a change until all watchers know of it, and the mean
// processor time. One goroutine reads the events, which leaves the server a processor.
func measureWatchers(used clock, watchers []*rawSession, watch, change func() error) (wall, cpu time.Duration, err error) {
	var times []time.Duration
	for range watchRounds {
		if err := watch(); err != nil {
			return 0, 0, err
		}
		cost, took, err := costBy(used, func() error {
			err := change()
			for i := 0; i < len(watchers) && err == nil; i++ {
				err = watchers[i].readReply()
			}
			return err
		})
		if err != nil {
			return 0, 0, err
		}
		times, cpu = append(times, took), cpu+cost
	}
	return summarise(times).median, cpu / watchRounds, nil
}

func watchOnFloor(f floor, count int) error {
	publisher, subscribers, err := f.subscribe(count)
	if err != nil {
		return err
	}
	const eventBytes = 20
	wall, cpu, err := measureWatchers(f.used, subscribers, func() error { return allSend(subscribers, "echo") },
		func() error { return publisher.do(floorFrame(floorPublish, eventBytes)) })
	fmt.Printf("sockets alone, from one thread: %s ms until the last one knows, %s ms of CPU time\n", ms(wall), ms(cpu))
	return err
}

// measureZnodes fills the server, kills it, and starts it again.
func (s *singleServer) measureZnodes(ctx context.Context, count int) error {
	load, err := connectLoad(s.fleet, encodedClient, busySessions)
	if err != nil {
		return err
	}
	defer load.close()
	err = eachBusily(busySessions, func(i int) error {
		left := (count + i) / busySessions
		return load[i].repeat(ctx, "create", 16, func() bool { left--; return left >= 0 })
	})
	if err != nil {
		return err
	}
	filled, err := s.settledKiB()
	if err != nil {
		return err
	}
	s.note("memory (VmRSS), MiB", filled/1024)

	s.node.Kill()
	began := time.Now()
	if err := s.node.Start(ctx); err != nil {
		return err
	}
	session, err := connectSession(s.node.Addr, "/restarted")
	if err != nil {
		return err
	}
	defer session.conn.Close()
	s.noteTime("restart after kill -9, until the first write", time.Since(began))
	used, err := fleetTime(s.fleet)
	if err != nil {
		return err
	}
	s.noteTime("the server's CPU time for that", used)
	restarted, err := s.settledKiB()
	if err != nil {
		return err
	}
	s.note("memory after the restart, MiB", restarted/1024)
	return errors.Join(s.measureWriter(ctx, "without snapshots", 1<<30), s.measureWriter(ctx, "with snapshots", snapshotEvery))
}

// measureWriter restarts the server with a snapCount, and times the writes of one client that waits for
// each.
func (s *singleServer) measureWriter(ctx context.Context, name string, snapCount int) error {
	s.node.Kill()
	if err := s.node.Set("snapCount", fmt.Sprint(snapCount)); err != nil {
		return err
	}
	if err := s.node.Start(ctx); err != nil {
		return err
	}
	writer, err := connectSession(s.node.Addr, fmt.Sprint("/writer-", snapCount))
	if err != nil {
		return err
	}
	defer writer.conn.Close()
	request, times := writer.request("setData"), make([]time.Duration, snapshotWrites)
	for i := range times {
		began := time.Now()
		if err := writer.do(request); err != nil {
			return err
		}
		times[i] = time.Since(began)
	}
	q := summarise(times)
	s.noteTime("one writer "+name+": p99", q.p99)
	s.noteTime("one writer "+name+": longest write", q.maximum)
	return nil
}
