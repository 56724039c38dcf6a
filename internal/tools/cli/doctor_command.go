package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"understudy/internal/process/config"
	"understudy/internal/process/profile"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
	"understudy/internal/tools/doctor"
)

func doctorCommand() *cobra.Command {
	var t target
	var kafka4 bool
	cmd := &cobra.Command{
		Use:   "doctor [CLUSTER | FILE | DIRECTORY]",
		Short: "List what is wrong with a cluster, a configuration file or a data directory, and what to do about it",
		Long: `Looks at a cluster, given as for --cluster, at the coordinators HOST:PORT,HOST:PORT, at a server.properties or zoo.cfg, at the
records in a broker's log directory, or at the files in a coordinator's dataDir. It lists what is wrong, most urgent first, with
the remedy. With a server.properties, on the broker's machine, it names all that would keep the broker from starting. It changes
nothing. The exit status is 1 if there is more than notes.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				if t.cluster = args[0]; t.cluster == "" {
					return errors.New("the argument is empty: give a cluster, a file or a directory")
				}
			}
			examine := t.examine
			if kafka4 {
				examine = t.examineForKafka4
			}
			found, healthy, err := examine(cmd)
			if err != nil {
				return err
			}
			found = found.CalledAs(Program(cmd))
			if t.format == "json" {
				err = PrintJSON(cmd.OutOrStdout(), append(doctor.Findings{}, found...))
			} else {
				err = PrintFindings(cmd.OutOrStdout(), found, healthy)
			}
			if err == nil && len(found) > 0 && found[0].Severity < doctor.Note {
				err = tools.ExitStatus(1)
			}
			return err
		},
	}
	t.register(cmd)
	cmd.Flags().BoolVar(&kafka4, "kafka4", false, "also list what stands in the way of a migration to Apache Kafka 4")
	return cmd
}

// examine checks the target. It also returns the text for the case that nothing is wrong.
func (t *target) examine(cmd *cobra.Command) (found doctor.Findings, healthy string, err error) {
	if err := t.check(); err != nil {
		return nil, "", err
	}
	healthy = "Nothing is wrong with " + t.cluster + "."
	info, err := os.Stat(t.cluster)
	if err == nil && info.IsDir() {
		found, err := doctor.DiagnoseData(t.cluster, showProgress(cmd.ErrOrStderr()))
		return append(doctor.CheckStartIn(t.cluster), found...).Sorted(), healthy, err
	}
	if err == nil {
		// Client properties name a cluster. Other files configure a server.
		if properties, err := profile.Read(t.cluster); err != nil || !isProfile(properties) {
			found, err := doctor.DiagnoseFile(t.cluster)
			return append(doctor.CheckStart(cmd.Context(), t.cluster), found...).Sorted(), healthy, err
		}
	}
	s, err := t.connect(cmd)
	if err != nil {
		return t.examineEnsemble(cmd.Context(), err)
	}
	defer s.Close()
	state, err := admin.Examine(cmd.Context(), s.Client, s.to)
	if err != nil {
		return nil, "", err
	}
	found = slices.Concat(doctor.CheckZnodes(cmd.Context(), state, s.to), doctor.Diagnose(state),
		doctor.CheckMigration(state, state.ReadPrograms(cmd.Context(), s.Client))).Sorted()
	return found, fmt.Sprintf("Nothing is wrong. Brokers: %d, topics: %d, partitions: %d, coordinators: %d.",
		len(state.Brokers), len(state.Topics), state.PartitionCount(), len(state.Members)), nil
}

// isProfile reports whether properties are a client's: they name brokers, or only say how to reach an ensemble.
func isProfile(properties map[string]string) bool {
	names := slices.Collect(maps.Keys(properties))
	ofEnsemble := properties["zookeeper.connect"] != "" &&
		!slices.ContainsFunc(names, func(name string) bool { return !config.IsZooKeeperClientKey(name) }) &&
		slices.ContainsFunc(names, func(name string) bool { return !config.IsBrokerKey(name) })
	return properties["bootstrap.servers"] != "" || ofEnsemble
}

// examineEnsemble checks an ensemble. If the target is no ensemble, it returns the error of the attempt
// to reach brokers.
func (t *target) examineEnsemble(ctx context.Context, noBroker error) (found doctor.Findings, healthy string, err error) {
	to, err := admin.ConnectionTo(t.cluster)
	if err != nil {
		return nil, "", err
	}
	ensemble, named, err := to.Ensemble(ctx)
	if err != nil {
		return nil, "", err
	}
	if !named {
		return nil, "", noBroker
	}
	members := admin.AskEnsemble(ctx, ensemble)
	found = append(doctor.CheckEnsemble(members), doctor.CheckZnodesAt(ctx, &admin.ClusterState{Members: members}, ensemble, to.Profile)...)
	return found.Sorted(), fmt.Sprintf("Nothing is wrong. Coordinators: %d.", len(members)), nil
}

// showProgress returns a function that shows on a terminal how much is checked.
func showProgress(out io.Writer) func(done, total int64) {
	if !(tools.Terminal{In: os.Stdin, Out: out}).OnTerminal() {
		return func(int64, int64) {}
	}
	return func(done, total int64) {
		fmt.Fprintf(out, "\rChecked: %s of %s   ", bytesText(done), bytesText(total))
		if done == total {
			fmt.Fprintln(out)
		}
	}
}

// PrintFindings prints what is wrong, or that nothing is.
func PrintFindings(out io.Writer, found doctor.Findings, healthy string) error {
	if len(found) == 0 {
		_, err := fmt.Fprintln(out, healthy)
		return err
	}
	var text strings.Builder
	for _, one := range folded(found) {
		fmt.Fprintf(&text, "%-9s %s\n%9s %s\n", strings.ToUpper(one.Severity.String()), wrapped(printable(one.Problem)), "", wrapped("→ "+one.Remedy))
		if one.Command != "" {
			fmt.Fprintf(&text, "%9s %s\n", "", printable(one.Command))
		}
		if one.LastResort != "" {
			fmt.Fprintf(&text, "%9s %s\n%9s %s\n", "", wrapped("Last resort. "+one.LastResort), "", one.LastResortCommand)
		}
		text.WriteByte('\n')
	}
	_, err := fmt.Fprint(out, Highlight(out, strings.TrimSuffix(text.String(), "\n")))
	return err
}

// folded counts the findings of one kind in the first of them. A few grave ones stay apart, each with its own remedy.
func folded(found doctor.Findings) (left doctor.Findings) {
	const apartMax = 3
	for _, group := range found.Grouped() {
		grave := group.Severity == doctor.Critical || group.Kind == doctor.RecordsLost || group.Kind == doctor.BrokerDown
		if group.More >= apartMax || group.More > 0 && !grave {
			group.Problem += fmt.Sprintf(" And %d more like this, which doctor -o json lists.", group.More)
			group.Others = nil
		}
		left = append(append(left, group.Finding), group.Others...)
	}
	return left
}

// printable replaces control characters, which a client can put into the name of a group or a transaction.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, text)
}

// wrapped breaks a text into lines of at most 100 columns, of which the first ten are empty.
func wrapped(text string) string {
	const width, indent = 100, 10
	var lines strings.Builder
	column := indent
	for word := range strings.FieldsSeq(text) {
		length := len([]rune(word))
		switch {
		case column == indent:
		case column+1+length > width:
			lines.WriteString("\n" + strings.Repeat(" ", indent))
			column = indent
		default:
			lines.WriteByte(' ')
			column++
		}
		lines.WriteString(printable(word))
		column += length
	}
	return lines.String()
}
