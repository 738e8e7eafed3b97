// Command pawl runs a Kafka-protocol broker and provides client and admin tools.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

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

func main() {
	// The first signal starts a graceful shutdown and removes the handler, so a second one terminates the
	// process at once.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	app := cli.New(os.Stdin, os.Stdout, os.Stderr, os.Getenv)
	os.Exit(app.Execute(ctx, rootCommand(app), os.Args[1:]))
}

// rootCommand returns the tree of all commands.
func rootCommand(app *cli.App) *cobra.Command {
	root := app.Root()
	root.AddCommand(serve.Command(app), dev.Command(app), cluster.Command(app), offline.Check(app), offline.Dump(app), offline.Recover(app))
	root.AddCommand(backupcmd.Command(app), linkcmd.Command(app), schemacmd.Command(app))
	root.AddCommand(chaoscmd.Command(app), chaoscmd.GuardCommand(), verifycmd.Command(app))
	topic, _, _ := root.Find([]string{"topic"}) // Root has it
	topic.AddCommand(rebalance.ReplicasCommand(app))
	return root
}
