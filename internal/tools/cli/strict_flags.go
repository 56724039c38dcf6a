package cli

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// StrictFlags makes the commands, and those below them, refuse a flag that is empty or has two values. The empty
// one comes from a variable that is not set, and would select the default: with --cluster, another cluster.
func StrictFlags(commands ...*cobra.Command) []*cobra.Command {
	wrap := func(flag *pflag.Flag) {
		switch flag.Value.(type) {
		case pflag.SliceValue, *singleValue:
		default:
			flag.Value = &singleValue{Value: flag.Value, isFile: flag.Name == "save"}
		}
	}
	for _, cmd := range commands {
		cmd.Flags().VisitAll(wrap)
		cmd.PersistentFlags().VisitAll(wrap)
		StrictFlags(cmd.Commands()...)
	}
	return commands
}

type singleValue struct {
	pflag.Value
	given  string
	isFile bool
}

func (v *singleValue) Set(text string) error {
	switch {
	case text == "":
		return errors.New("it is empty; give a value, or leave the flag out")
	case strings.HasPrefix(text, "--") && v.isFile: // the name is missing, and the next flag would lose its effect
		return errors.New("it looks like a flag; give the name of a file")
	case v.given != "" && v.given != text:
		return fmt.Errorf("the flag has the value %q already; give it once", v.given)
	}
	v.given = text
	if number, err := strconv.ParseInt(text, 10, 64); err == nil && strings.Contains(v.Type(), "int") {
		text = strconv.FormatInt(number, 10) // pflag would take 010 for octal
	}
	return v.Value.Set(text)
}
