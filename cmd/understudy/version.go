package main

import (
	"fmt"
	"regexp"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

// unreleased is the version of a build without a git tag. It ends in -dev, except in the candidates of a release.
// Packagers can set it: -ldflags '-X main.unreleased=0.1.0'.
var unreleased = "0.3.0-dev"

// versionCommand is another spelling of --version.
func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version", Hidden: true, Args: cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) { fmt.Fprintln(cmd.OutOrStdout(), "understudy version", version()) },
	}
}

func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return unreleased
	}
	return versionOf(info.Main.Version, unreleased)
}

// pseudoVersion finds the time and the commit in the version that Go makes up for a commit without a tag. Before them is
// v0.0.0, or the version after the latest tag.
var pseudoVersion = regexp.MustCompile(`\d{14}-[0-9a-f]{12}(\+dirty)?$`)

// versionOf converts the version of the module, which Go takes from git or from `go install`, to
// the version of the program.
func versionOf(module, untagged string) string {
	commit := pseudoVersion.FindString(module)
	switch {
	case module == "" || module == "(devel)": // go run, or no git
		return untagged
	case commit == "":
		return strings.TrimPrefix(module, "v")
	case strings.HasSuffix(untagged, "-dev"):
		return untagged + "." + commit
	case strings.HasSuffix(commit, "+dirty"):
		return untagged + "+dirty"
	}
	return untagged
}
