package commands

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/wsl"
)

// unixCommands start brokers or open their data directories.
var unixCommands = []string{
	"pawl serve", "pawl dev", "pawl chaos", "pawl chaos-guard", "pawl bench table", "pawl check", "pawl dump",
	"pawl recover logs", "pawl recover quorum", "pawl recover skip",
}

// rejectUnsupported makes the commands below cmd that cannot run on this system fail. Their help still works.
func rejectUnsupported(cmd *cobra.Command) {
	if err := wsl.Require("this command"); err != nil && slices.Contains(unixCommands, cmd.CommandPath()) {
		cmd.Args = func(*cobra.Command, []string) error { return err } // the first hook that cobra calls
	}
	for _, child := range cmd.Commands() {
		rejectUnsupported(child)
	}
}
