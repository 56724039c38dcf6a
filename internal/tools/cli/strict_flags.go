package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// StrictFlags makes the commands, and those below them, refuse the slips of scripts that could do harm. Otherwise a flag
// may be empty, and its last value counts: scripts that were written for earlier versions rely on both.
func StrictFlags(commands ...*cobra.Command) []*cobra.Command {
	wrap := func(flag *pflag.Flag) {
		switch flag.Value.(type) {
		case pflag.SliceValue, *givenValues:
		default:
			flag.Value = &givenValues{Value: flag.Value}
		}
	}
	for _, cmd := range commands {
		cmd.Flags().VisitAll(wrap)
		cmd.PersistentFlags().VisitAll(wrap)
		if run := cmd.RunE; run != nil {
			cmd.RunE = func(cmd *cobra.Command, args []string) error {
				if err := checkFlags(cmd, args); err != nil {
					return err
				}
				return run(cmd, args)
			}
		}
		StrictFlags(cmd.Commands()...)
	}
	return commands
}

func checkFlags(cmd *cobra.Command, args []string) (err error) {
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		values, wrapped := flag.Value.(*givenValues)
		if !wrapped {
			return
		}
		if why := danger(cmd, args, flag.Name, values.all); why != "" {
			name := strings.TrimPrefix("-"+flag.Shorthand+", --"+flag.Name, "-, ")
			err = fmt.Errorf("invalid argument %q for %q flag: %s", flag.Value, name, why)
		}
	})
	return err
}

// danger returns why the values of a flag are refused, or "".
func danger(cmd *cobra.Command, args []string, name string, values []string) string {
	first, last := values[0], values[len(values)-1]
	is := func(names ...string) bool { return slices.Contains(names, name) }
	switch {
	case last == "" && is("zookeeper") && cmd.Flag("cluster").Value.String() != "": // those of the cluster that is named
	case last == "" && is("cluster", "zookeeper", "server", "listen", "run", "stop", "start", "undo", "fence", "redirect"):
		// An unset variable would select other servers, open a port to all, or leave out a step of a restart.
		return "it is empty; give a value, or leave the flag out"
	case is("save") && strings.HasPrefix(last, "--"): // the name is missing, and the next flag would lose its effect
		return "it looks like a flag; give the name of a file"
	case first != last && is("cluster", "zookeeper", "to", "dry-run") && destroys(cmd, args):
		return fmt.Sprintf("the flag has the value %q already; give it once", first)
	}
	return ""
}

// destroys reports whether a call deletes or replaces something. The commands that can do so have --dry-run or --yes.
func destroys(cmd *cobra.Command, args []string) bool {
	if cmd.Name() == "znode" && !strings.HasPrefix(args[0], "set") && !strings.HasPrefix(args[0], "del") {
		return false
	}
	dry := cmd.Flag("dry-run")
	return dry != nil && dry.Value.String() == "false" || cmd.Flag("yes") != nil
}

// givenValues remembers each value of a flag.
type givenValues struct {
	pflag.Value
	all []string
}

func (v *givenValues) Set(text string) error {
	if number, err := strconv.ParseInt(text, 10, 64); err == nil && strings.Contains(v.Type(), "int") {
		text = strconv.FormatInt(number, 10) // pflag would take 010 for octal
	}
	err := v.Value.Set(text)
	v.all = append(v.all, v.String())
	return err
}
