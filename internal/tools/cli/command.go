package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Commands returns understudy's own commands for clusters.
func Commands() []*cobra.Command {
	return StrictFlags(
		clusterCommand(), topicCommand(), partitionCommand(), groupCommand(), configCommand(), znodeCommand(), produceCommand(),
		consumeCommand(), tierCommand(), standbyCommand(), doctorCommand(), rollCommand(), consoleCommand(), registryCommand(),
	)
}

// target has the flags that all these commands have: the cluster, and the form of the output.
type target struct {
	cluster, format string
	// take removes the client properties that only this command understands, and returns their options. It may be nil.
	take func(properties map[string]string) ([]kgo.Opt, error)
}

// clusterVariable names the environment variable with the default of --cluster.
const clusterVariable = "UNDERSTUDY_CLUSTER"

func (t *target) register(cmd *cobra.Command) {
	t.registerCluster(cmd)
	cmd.PersistentFlags().StringVarP(&t.format, "output", "o", "text", "text or json")
}

func (t *target) registerCluster(cmd *cobra.Command) {
	cmd.PersistentFlags().StringVarP(&t.cluster, "cluster", "c", os.Getenv(clusterVariable),
		"HOST:PORT,HOST:PORT, a file with client properties, or a profile; $"+clusterVariable+" changes the default, 127.0.0.1:9092")
}

// Flags gives these flags to a command of another package.
func Flags(cmd *cobra.Command) (cluster, format *string) {
	t := &target{}
	t.register(cmd)
	return &t.cluster, &t.format
}

func (t *target) check() error {
	if t.format != "text" && t.format != "json" {
		return fmt.Errorf("--output %s: use text or json", t.format)
	}
	if _, set := os.LookupEnv(clusterVariable); set && t.cluster == "" { // the default may be another cluster
		return fmt.Errorf("$%s is empty: give it a value, or unset it", clusterVariable)
	}
	return nil
}

// session is a command at work: a connection to the cluster, and the output.
type session struct {
	*admin.Client
	to   admin.Connection
	out  io.Writer
	err  io.Writer // for progress
	json bool
}

func (t *target) connect(cmd *cobra.Command, options ...kgo.Opt) (*session, error) {
	if err := t.check(); err != nil {
		return nil, err
	}
	to, err := admin.ConnectionTo(t.cluster)
	if err != nil {
		return nil, err
	}
	if t.take != nil {
		own, err := t.take(to.Properties)
		if err != nil {
			return nil, err
		}
		options = append(own, options...)
	}
	client, err := to.ConnectUntil(cmd.Context(), cmd.ErrOrStderr(), options...)
	if err != nil {
		return nil, err
	}
	return &session{client, to, cmd.OutOrStdout(), cmd.ErrOrStderr(), t.format == "json"}, nil
}

// do makes the function of a command that works on a cluster.
func (t *target) do(work func(ctx context.Context, s *session, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		return t.with(cmd, nil, func(ctx context.Context, s *session) error { return work(ctx, s, args) })
	}
}

// with connects to the cluster, and works until the user presses Ctrl-C.
func (t *target) with(cmd *cobra.Command, options []kgo.Opt, work func(ctx context.Context, s *session) error) error {
	s, err := t.connect(cmd, options...)
	if err != nil {
		return err
	}
	defer s.Close()
	ctx, stop := tools.UntilSignal(cmd.Context(), os.Interrupt)
	defer stop()
	out := &tools.Output{To: s.out}
	s.out = out
	return cmp.Or(work(ctx, s), out.Err())
}

// show prints data as JSON, or rows as a table. The words of the heading are its columns.
func (s *session) show(data any, heading string, rows [][]string) error {
	if s.json {
		return PrintJSON(s.out, data)
	}
	table(s.out, strings.Fields(heading), rows)
	return nil
}

// say prints a sentence for people.
func (s *session) say(format string, values ...any) {
	if !s.json {
		fmt.Fprintf(s.out, format+"\n", values...)
	}
}

// done reports a change: data as JSON, or a sentence for people.
func (s *session) done(data any, format string, values ...any) error {
	if s.json {
		return PrintJSON(s.out, data)
	}
	s.say(format, values...)
	return nil
}

// note prints a line on stderr, which does not disturb scripts.
func (s *session) note(format string, values ...any) {
	fmt.Fprintln(s.err, tools.Printable(fmt.Sprintf(format, values...)))
}

// PrintJSON prints data for scripts.
func PrintJSON(out io.Writer, data any) error {
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(data)
}

// table prints rows under a heading. Columns with numbers are aligned to the right.
func table(out io.Writer, heading []string, rows [][]string) {
	widths := make([]int, len(heading))
	for i := range heading {
		isText := slices.ContainsFunc(rows, func(row []string) bool {
			_, err := strconv.ParseInt(row[i], 10, 64)
			return err != nil && row[i] != "-"
		})
		switch {
		case !isText:
			widths[i] = -1
		case i < len(heading)-1:
			widths[i] = 1
		}
	}
	var text strings.Builder
	tools.Columns(&text, append([][]string{heading}, rows...), widths, "  ")
	fmt.Fprint(out, Highlight(out, text.String()))
}

// ProgramAnnotation is the annotation of the root command that says how the user has called the program.
const ProgramAnnotation = "program"

// Program returns it, or "".
func Program(cmd *cobra.Command) string { return cmd.Root().Annotations[ProgramAnnotation] }
