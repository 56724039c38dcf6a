package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
)

// run is the common setting of all benchmarks: the program built from this tree, a directory for
// its servers, and the servers to compare.
type run struct {
	binary   string
	dir      string // removed by close
	programs []*fleet.Program
	apache   *fleet.Program            // among them; nil if it is not measured
	others   map[*fleet.Program]string // the binaries of those that are other builds of understudy
	close    func()
}

// runOptions are options that most benchmarks have.
type runOptions struct {
	peer    bool     // measure Apache's servers, too
	profile string   // a folder for the processor profiles of understudy's servers; "" means none
	before  []string // other binaries of understudy
}

func (o *runOptions) registerBefore(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&o.before, "before", nil, "other binaries of understudy, to measure them, too")
}

func (o *runOptions) register(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&o.peer, "peer", false, "measure Apache's servers, too (needs java and mvn)")
	cmd.Flags().StringVar(&o.profile, "profile", "", "write understudy's processor profiles into this folder")
}

// benchmark returns a command that measures with a new run.
func benchmark(name, short string, options *runOptions, measure func(context.Context, *run) error) *cobra.Command {
	return &cobra.Command{Use: name, Short: short, Args: cobra.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error {
		r, err := openRun(cmd.Context(), *options)
		if err != nil {
			return err
		}
		defer r.close()
		return measure(cmd.Context(), r)
	}}
}

// requirePositive returns a check of flags that hold a number, a list of numbers or a duration.
func requirePositive(names ...string) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error {
		for _, name := range names {
			for value := range strings.SplitSeq(strings.Trim(cmd.Flag(name).Value.String(), "[]"), ",") {
				if value == "0" || value == "0s" || strings.HasPrefix(value, "-") {
					return fmt.Errorf("--%s must be more than 0", name)
				}
			}
		}
		return nil
	}
}

// openRun builds the program, and fetches Apache's servers if they are to be measured, too. It
// prints what is compared, and on which machine.
func openRun(ctx context.Context, options runOptions) (*run, error) {
	if err := profiled(options.profile); err != nil {
		return nil, err
	}
	binary, dir, remove, err := fleet.Build(ctx)
	if err != nil {
		return nil, err
	}
	r := &run{binary: binary, dir: dir, close: remove, programs: []*fleet.Program{fleet.Understudy(binary, "")}}
	fmt.Printf("%s, franz-go %s\n", rig.Describe(), moduleVersion("github.com/twmb/franz-go"))
	r.others = map[*fleet.Program]string{}
	for _, other := range options.before {
		program := fleet.Understudy(other, "")
		r.programs, r.others[program] = append(r.programs, program), other
	}
	if !options.peer {
		return r, nil
	}
	program, err := apache()
	if err != nil {
		r.close()
		return nil, err
	}
	r.programs, r.apache = append(r.programs, program), program
	fmt.Printf("peer: %s, JVM flags of its start scripts\n", program.Name)
	return r, nil
}

// peer returns Apache's servers, or nil if they are not measured.
func (r *run) peer() *fleet.Program { return r.apache }

// nameOf returns the title of a program's rows.
func (r *run) nameOf(program *fleet.Program) string {
	if binary, found := r.others[program]; found {
		return filepath.Base(binary)
	}
	name, _, _ := strings.Cut(program.Name, ",")
	return name
}

// folder makes a new directory for one measurement.
func (r *run) folder(what string) (string, error) { return os.MkdirTemp(r.dir, what) }

// each runs a measurement with every program, in a directory of its own. It removes no directory:
// creating files is slower after a removal, see measureCreation.
func (r *run) each(what string, measure func(dir string, program *fleet.Program) error) error {
	for _, program := range r.programs {
		dir, err := r.folder(what)
		if err != nil {
			return err
		}
		if err := measure(dir, program); err != nil {
			return fmt.Errorf("%s: %w", program.Name, err)
		}
	}
	return nil
}

// eachFleet runs a measurement with one member and some brokers of every program.
func (r *run) eachFleet(ctx context.Context, what string, brokers int, measure func(ctx context.Context, f *fleet.Fleet, program string) error) error {
	return r.each(what, func(dir string, program *fleet.Program) error {
		return withFleet(ctx, fleetOptions(dir, program, 1, brokers), func(f *fleet.Fleet) error { return measure(ctx, f, r.nameOf(program)) })
	})
}
