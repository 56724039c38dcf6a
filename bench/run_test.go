package main

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestAmountsMustBePositive(t *testing.T) {
	for line, valid := range map[string]bool{
		"produce --pace 0": true, "produce --producers 0": false,
		"consume": true, "consume --size 100,0": false,
		"tail --during 0.5s": true, "tail --during 0": false,
		"start": true, "start --count -1": false,
		"coordinator": true, "coordinator --sessions 0": false,
		"scale --brokers 7,200 --only views": true, "scale --brokers 8,6": false, "scale --only all": false,
	} {
		root := &cobra.Command{SilenceUsage: true}
		root.AddCommand(produceCommand(), consumeCommand(), tailCommand(), startCommand(), coordinatorCommand(), scaleCommand())
		for _, cmd := range root.Commands() {
			cmd.RunE = func(*cobra.Command, []string) error { return nil }
		}
		root.SetErr(io.Discard)
		root.SetArgs(strings.Fields(line))
		if err := root.Execute(); (err == nil) != valid {
			t.Errorf("%s: error %v, want valid = %v", line, err, valid)
		}
	}
}
