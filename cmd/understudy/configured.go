package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"understudy/internal/process/config"
)

// configured holds the flags of the commands that read one of Apache's configuration files.
type configured struct {
	logging
	file      string
	overrides []string
	strict    bool
}

func (c *configured) register(cmd *cobra.Command, file string) {
	c.logging.register(cmd)
	cmd.Flags().StringVar(&c.file, "config", "", file)
	cmd.Flags().StringArrayVar(&c.overrides, "override", nil, "key=value, replaces the value in the file; can be repeated")
	cmd.Flags().BoolVar(&c.strict, "strict", false, "an unknown key is an error")
}

// memberToReplace reads the configuration for a command that replaces a coordinator's data. An unknown key in
// --override is an error, because with a mistyped dataDir the command would take the one of the file.
func (c *configured) memberToReplace() (*config.Zoo, error) {
	settings, warnings, err := config.LoadZoo(c.file, c.overrides, c.strict)
	for _, warning := range warnings {
		given := func(override string) bool { return strings.HasPrefix(override, warning.Key+"=") }
		if unknown := warning.Value == ""; err == nil && unknown && slices.ContainsFunc(c.overrides, given) {
			return nil, fmt.Errorf("--override %s", warning)
		}
	}
	return settings, err
}
