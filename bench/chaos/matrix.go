package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
)

// matrix runs cells, each on a rig of its own.
type matrix struct {
	seed   uint64
	keep   string        // the folder for data and logs; "" means a temporary one
	hold   time.Duration // of every fault, if it is not 0
	plain  string        // the program
	hooked string        // the same with the tag chaos; "" if no cell needs it
}

// run prints a result for each cell. It returns nil if all have passed.
func (m *matrix) run(ctx context.Context, cells []cell) error {
	binary, scratch, remove, err := fleet.Build(ctx)
	if err != nil {
		return err
	}
	defer remove()
	m.plain = binary
	if slices.ContainsFunc(cells, func(c cell) bool { return c.fault.needs == hook }) {
		if m.hooked, remove, err = buildHooked(ctx, scratch); err != nil {
			return err
		}
		defer remove()
	}
	base, err := filepath.Abs(cmp.Or(m.keep, scratch))
	if err != nil {
		return err
	}
	fmt.Printf("%s\nseed %d\n", rig.Describe(), m.seed)
	var failed []cell
	for _, c := range cells {
		s := &stage{cell: c, dir: filepath.Join(base, c.fault.name+"-"+c.role.name), binary: m.plain}
		s.random = rand.New(rand.NewPCG(m.seed, uint64(crc32.ChecksumIEEE([]byte(c.String())))))
		began, verdict := time.Now(), "passed"
		if err := m.play(ctx, s); ctx.Err() != nil {
			return ctx.Err()
		} else if err != nil {
			failed, verdict = append(failed, c), "FAILED: "+err.Error()
		}
		fmt.Printf("%-40v %5.1f s, %s\n", c, time.Since(began).Seconds(), verdict)
		for _, note := range append(s.notes, s.quotes()...) {
			fmt.Println("   ", strings.ReplaceAll(note, s.dir+"/", "…/"))
		}
		if m.keep == "" {
			os.RemoveAll(s.dir)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("%d of %d cells have failed: %v", len(failed), len(cells), failed)
	}
	return nil
}

func (m *matrix) play(ctx context.Context, s *stage) (err error) {
	f := s.fault
	program := func(int) *fleet.Program { return m.program(f) }
	options := rig.Options{Machines: f.needsMachines(), SmallDisks: f.action == rig.Fill, Bound: settleBound}
	options.Options = fleet.Options{
		Dir: s.dir, Members: 3, Brokers: 3, MemberProgram: program, BrokerProgram: program,
		StartTimeout: 15 * time.Second, BrokerProperties: f.brokers, MemberProperties: f.members,
	}
	if why := rig.Missing(); why != "" && (options.Machines || options.SmallDisks) {
		return errors.New("it cannot run here: " + why)
	}
	if s.Rig, err = rig.Open(ctx, options); err != nil {
		return err
	}
	defer s.Close()
	return s.run(ctx, cmp.Or(m.hold, f.hold))
}

// program returns how a server is run for a fault.
func (m *matrix) program(f *fault) *fleet.Program {
	if f.needs != hook {
		return fleet.Understudy(m.plain, "")
	}
	program := fleet.Understudy(m.hooked, "")
	inner := program.Command
	program.Command = func(role, config string) []string {
		return append([]string{"env", "UNDERSTUDY_CHAOS=" + ordersFile}, inner(role, config)...)
	}
	return program
}
