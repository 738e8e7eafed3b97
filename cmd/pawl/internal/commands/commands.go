// Package commands assembles the commands of pawl.
package commands

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/backupcmd"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/chaoscmd"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/chart"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cluster"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/control"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/debugcmd"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/dev"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/linkcmd"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/offline"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/rebalance"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/schemacmd"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/serve"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/verifycmd"
)

// helpGroups are the sections of pawl --help.
var helpGroups = []struct{ title, commands string }{
	{"Run brokers:", "dev serve"},
	{"Work with topics and records:", "consume group produce schema topic txn"},
	{"Operate a cluster:", "backup cluster link profile"},
	{"Control access:", "acl quota user"},
	{"Diagnose and repair:", "check debug dump recover"},
	{"Test and measure:", "bench chaos fault verify"},
}

// Root returns the tree of all commands.
func Root(app *cli.App) *cobra.Command {
	root := app.Root()
	root.AddCommand(serve.Command(app), dev.Command(app), cluster.Command(app), offline.Check(app), offline.Dump(app), offline.Recover(app))
	root.AddCommand(backupcmd.Command(app), linkcmd.Command(app), schemacmd.Command(app), debugcmd.Command(app, Root))
	root.AddCommand(chaoscmd.Command(app), chaoscmd.GuardCommand(), control.Command(app), verifycmd.Command(app), chart.Command(app, Root))
	topic, _, _ := root.Find([]string{"topic"}) // Root has it
	topic.AddCommand(rebalance.ReplicasCommand(app))
	for _, g := range helpGroups {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title})
		for name := range strings.FieldsSeq(g.commands) {
			cmd, _, _ := root.Find([]string{name})
			cmd.GroupID = g.title
		}
	}
	rejectUnsupported(root)
	hideUnsetDefaults(root)
	return root
}

// hideUnsetDefaults keeps the values that stand for "not given" out of the help of cmd and its subcommands.
func hideUnsetDefaults(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.DefValue == "-1" || f.Value.Type() == "int32Slice" && f.DefValue == "[]" {
			f.DefValue = "0" // which the help omits
		}
	})
	for _, child := range cmd.Commands() {
		hideUnsetDefaults(child)
	}
}
