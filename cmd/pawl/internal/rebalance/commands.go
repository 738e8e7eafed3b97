package rebalance

import (
	"math"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

// Command is `pawl cluster rebalance`.
func Command(a *cli.App) *cobra.Command {
	req := wire.BalanceRequest{Action: wire.BalanceEven}
	var wait, status, cancel bool
	cmd := &cobra.Command{
		Use: "rebalance", Short: "Even out replicas, bytes and leaders across the brokers", Args: cli.Positional(),
		Long: `Even out replicas, bytes and leaders with few moves, respecting racks and free space. The controller stores the plan and
runs it a few partitions at a time, so it survives this command and a controller failover. --status and --cancel also cover
the moves of drain and topic replicas.`,
		Example: `  pawl cluster rebalance --dry-run
  pawl cluster rebalance --wait
  pawl cluster rebalance --cancel`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case cancel && (status || wait):
				return cli.Usage("--cancel excludes --status and --wait")
			case req.DryRun && (status || wait):
				return cli.Usage("--dry-run excludes --status and --wait")
			case cancel:
				req.Action = wire.BalanceCancel
			case status:
				req.Action = wire.BalanceStatus
			}
			return Run(cmd.Context(), a, req, wait)
		},
	}
	cmd.Flags().BoolVar(&req.DryRun, "dry-run", false, "print the plan without starting it")
	cmd.Flags().BoolVar(&wait, "wait", false, "show progress until all moves are done")
	cmd.Flags().BoolVar(&status, "status", false, "list the unfinished moves and plan no new ones")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "abandon the unfinished moves")
	return cmd
}

// ReplicasCommand is `pawl topic replicas`.
func ReplicasCommand(a *cli.App) *cobra.Command {
	var auto, dryRun, noWait bool
	cmd := &cobra.Command{
		Use: "replicas {NAME N | --auto [NAME]}", Short: "Change the replication factor of a topic",
		Long: `Give a topic N replicas, which it then keeps. With --auto, the topic follows the cluster's size instead: it has a replica on
each broker, up to three, and grows as brokers join. Without a NAME, --auto applies to every topic with fewer than three replicas.`,
		Example: `  pawl topic replicas orders 3
  pawl topic replicas --auto --dry-run`,
		Args: func(cmd *cobra.Command, args []string) error {
			if !auto {
				return cli.Positional("NAME", "N")(cmd, args)
			}
			if len(args) > 1 {
				return cli.Usage("--auto excludes N, and takes at most one NAME")
			}
			if slices.Contains(args, "") {
				return cli.Usage("NAME is empty")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if auto {
				req := wire.BalanceRequest{Action: wire.BalanceAuto, DryRun: dryRun}
				if len(args) > 0 {
					req.Topic = args[0]
				}
				return Run(cmd.Context(), a, req, !noWait)
			}
			n, err := strconv.ParseInt(args[1], 10, 16)
			if err != nil || n < 1 {
				return cli.Usage("N %s: want a replication factor from 1 to %d", args[1], math.MaxInt16)
			}
			return Run(cmd.Context(), a, wire.BalanceRequest{Action: wire.BalanceReplicas, Topic: args[0], Factor: int16(n), DryRun: dryRun}, !noWait)
		},
	}
	cmd.Flags().BoolVar(&auto, "auto", false, "let the replication factor follow the cluster's size")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "print the plan without starting it")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "do not wait for the moves to complete")
	return cmd
}
