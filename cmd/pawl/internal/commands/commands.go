// Package commands assembles the commands of pawl.
package commands

import (
	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/cluster"
	"github.com/pawlbroker/pawl/cmd/pawl/dev"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/backupcmd"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/chaoscmd"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/linkcmd"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/rebalance"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/schemacmd"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/verifycmd"
	"github.com/pawlbroker/pawl/cmd/pawl/offline"
	"github.com/pawlbroker/pawl/cmd/pawl/serve"
)

// Root returns the tree of all commands.
func Root(app *cli.App) *cobra.Command {
	root := app.Root()
	root.AddCommand(serve.Command(app), dev.Command(app), cluster.Command(app), offline.Check(app), offline.Dump(app), offline.Recover(app))
	root.AddCommand(backupcmd.Command(app), linkcmd.Command(app), schemacmd.Command(app))
	root.AddCommand(chaoscmd.Command(app), chaoscmd.GuardCommand(), verifycmd.Command(app))
	topic, _, _ := root.Find([]string{"topic"}) // Root has it
	topic.AddCommand(rebalance.ReplicasCommand(app))
	return root
}
