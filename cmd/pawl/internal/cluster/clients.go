package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire/clientlist"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/plural"
)

func clientsCommand(a *cli.App) *cobra.Command {
	var node int32
	var search string
	cmd := &cobra.Command{
		Use: "clients", Short: "List the connected clients", Args: cli.Positional(),
		Long: `List the clients that are connected to the brokers, those with the most connections first. IN and OUT are
the bytes that the brokers have received and sent on the open connections. It needs DESCRIBE on the cluster.`,
		Example: `  pawl cluster clients
  pawl cluster clients --node 2 --search librdkafka`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd.Context(), "", func(ctx context.Context, client *kgo.Client) error {
				brokers, err := selectBrokers(ctx, client, cmd, node)
				if err != nil {
					return err
				}
				clients, err := listClients(ctx, client, brokers, search)
				if err != nil && len(clients) == 0 {
					return err
				}
				return errors.Join(a.Print(clients, func(w io.Writer) { printClients(w, clients) }), err)
			})
		},
	}
	cmd.Flags().Int32Var(&node, "node", 0, "only this node")
	cmd.Flags().StringVar(&search, "search", "", "only clients with this text in their address or one of their names")
	return cmd
}

// listClients returns the clients of the nodes, and an error if the list is incomplete.
func listClients(ctx context.Context, client *kgo.Client, brokers brokerSet, search string) ([]clientlist.Client, error) {
	var all []clientlist.Client
	var err error
	request := func() *kmsg.DescribeLogDirsRequest { return clientlist.Request(search) }
	for _, r := range brokers.describeLogDirs(ctx, client, request) {
		var list clientlist.List
		if r.Err == nil {
			list, r.Err = clientlist.Parse(r.Response)
		}
		if list.Omitted > 0 {
			r.Err = fmt.Errorf("%d more are not listed; narrow the list with --search", list.Omitted)
		}
		if r.Err != nil {
			err = errors.Join(err, fmt.Errorf("clients of node %d: %w", r.Node, r.Err))
		}
		all = append(all, list.Clients...)
	}
	return clientlist.Merge(all), err
}

func printClients(w io.Writer, clients []clientlist.Client) {
	cli.Row(w, "ADDRESS", "LISTENER", "USER", "CLIENT ID", "SOFTWARE", "VERSION",
		"CONNECTIONS", "REQUESTS", "IN", "OUT")
	for _, c := range clients {
		cli.Row(w, c.Address, c.Listener, cmp.Or(c.User, "-"), cmp.Or(c.ClientID, "-"), cmp.Or(c.Software, "-"),
			cmp.Or(c.Version, "-"), c.Connections, c.Requests, plural.Bytes(c.BytesIn), plural.Bytes(c.BytesOut))
	}
}
