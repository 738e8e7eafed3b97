package cluster

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/config/units"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/approval"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

// configScope is the id of the node whose settings a command addresses, or wholeCluster.
type configScope int32

const wholeCluster configScope = -1

func (s configScope) resourceName() string {
	if s == wholeCluster {
		return ""
	}
	return fmt.Sprint(int32(s))
}

func (s configScope) String() string {
	if s == wholeCluster {
		return "the cluster"
	}
	return "node " + s.resourceName()
}

type configChange = kmsg.IncrementalAlterConfigsRequestResourceConfig

// configRow is one setting in cluster config.
type configRow struct {
	Key    string  `json:"key"`
	Value  *string `json:"value"` // nil if it is unset or secret
	Source string  `json:"source"`

	secret bool
}

func configCommand(a *cli.App) *cobra.Command {
	var node int32
	var set, remove []string
	var now, dryRun bool
	cmd := &cobra.Command{
		Use: "config", Short: "Show or change broker settings while the cluster runs", Args: cli.Positional(),
		Long: `Show or change the dynamic broker settings of the whole cluster, or with --node those of one node. A node's own value
overrides the cluster's, which overrides the node's configuration file. The changes of one command apply together or not at all.
Of the nodes' values for retention and durability, all nodes apply the safest.

Without --set and --delete, the command lists what is set for the whole cluster, or with --node every setting in effect there.`,
		Example: `  pawl cluster config --set log.retention.ms=1d
  pawl cluster config --node 2
  pawl cluster config --delete log.retention.ms`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			scope := wholeCluster
			if cmd.Flags().Changed("node") {
				if node < 0 {
					return cli.Usage("--node %d: want a node id", node)
				}
				scope = configScope(node)
			}
			changes, err := parseConfigChanges(set, remove)
			if err != nil {
				return err
			}
			if len(changes) == 0 && !now {
				return a.WithClient(cmd.Context(), "", func(ctx context.Context, client *kgo.Client) error {
					return showConfig(ctx, a, client, scope)
				})
			}
			connect := a.WithController
			if slices.ContainsFunc(changes, func(c configChange) bool { return strings.Contains(c.Name, "max.connections") }) {
				connect = a.WithClient // the present limit may leave no second connection, with which to probe the controller
			}
			return connect(cmd.Context(), "", func(ctx context.Context, client *kgo.Client) error {
				return changeConfig(ctx, a, client, scope, changes, now, dryRun)
			})
		},
	}
	cmd.Flags().Int32Var(&node, "node", 0, "the node (default the whole cluster)")
	cmd.Flags().StringArrayVar(&set, "set", nil, "set key=value; may be repeated")
	cmd.Flags().StringArrayVar(&remove, "delete", nil, "delete the dynamic value of a key; may be repeated")
	cmd.Flags().Var(cmd.Flags().Lookup("delete").Value, "unset", "same as --delete")
	cmd.Flags().BoolVar(&now, "now", false, "apply lowered defaults of retention without waiting for pawl.trash.retention.ms")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "print the effects and change nothing")
	return cmd
}

func parseConfigChanges(set, remove []string) (changes []configChange, err error) {
	for _, pair := range set {
		key, value, ok := strings.Cut(pair, "=")
		if !ok || key == "" {
			return nil, cli.Usage("--set %s: want key=value", pair)
		}
		value, err := units.Expand(key, value)
		if err != nil {
			return nil, cli.Usage("--set %v", err)
		}
		changes = append(changes, configChange{Name: key, Op: kmsg.IncrementalAlterConfigOpSet, Value: &value})
	}
	for _, key := range remove {
		if key == "" || strings.Contains(key, "=") {
			return nil, cli.Usage("--delete %s: want a key", key)
		}
		changes = append(changes, configChange{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete})
	}
	for i, c := range changes {
		if slices.ContainsFunc(changes[:i], func(earlier configChange) bool { return earlier.Name == c.Name }) {
			return nil, cli.Usage("%s is given twice", c.Name)
		}
	}
	return changes, nil
}

func showConfig(ctx context.Context, a *cli.App, client *kgo.Client, scope configScope) error {
	rows, err := describeConfig(ctx, client, scope)
	if err != nil {
		return err
	}
	return a.Print(rows, func(w io.Writer) {
		if len(rows) == 0 {
			fmt.Fprintf(w, "nothing is set for %v; --node N lists the settings of a node\n", scope)
			return
		}
		cli.Row(w, "KEY", "VALUE", "SOURCE")
		for _, row := range rows {
			value := ""
			if row.Value != nil {
				value = *row.Value
			} else if row.secret {
				value = "(secret)"
			}
			if terminal.IsTerminal(a.Out) {
				value = units.Format(row.Key, value)
			}
			cli.Row(w, row.Key, value, row.Source)
		}
	})
}

func describeConfig(ctx context.Context, client *kgo.Client, scope configScope) ([]configRow, error) {
	// Only a node knows its configuration file, so any other rejects this request. A broker that is cut from the
	// controller is in no list of brokers, and can be reached only as the seed.
	rows, err := requestConfig(ctx, client.SeedBrokers()[0].RetriableRequest, scope)
	if err == nil || scope == wholeCluster {
		return rows, err
	}
	var s clusterState
	// List the brokers, to check that the node is able to respond.
	if err := s.fetchBrokers(ctx, client); err != nil {
		return nil, err
	}
	if !slices.Contains(s.unfencedBrokers(), int32(scope)) {
		return nil, fmt.Errorf("%v is not a serving broker: see pawl cluster nodes, or give its address with --brokers", scope)
	}
	return requestConfig(ctx, client.Request, scope)
}

func requestConfig(ctx context.Context, send func(context.Context, kmsg.Request) (kmsg.Response, error), scope configScope) ([]configRow, error) {
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: scope.resourceName(),
	}}}
	resp, err := send(ctx, req)
	if err != nil {
		return nil, err
	}
	rows := []configRow{}
	for _, r := range resp.(*kmsg.DescribeConfigsResponse).Resources {
		if err := responseError(r.ErrorCode, r.ErrorMessage); err != nil {
			return nil, err
		}
		for _, c := range r.Configs {
			rows = append(rows, configRow{c.Name, c.Value, strings.ToLower(c.Source.String()), c.IsSensitive})
		}
	}
	slices.SortFunc(rows, func(a, b configRow) int { return strings.Compare(a.Key, b.Key) })
	return rows, nil
}

func changeConfig(
	ctx context.Context, a *cli.App, client *kgo.Client, scope configScope, changes []configChange, now, dryRun bool,
) error {
	result := struct {
		Node    *configScope `json:"node"` // nil for the whole cluster
		Set     []string     `json:"set"`
		Deleted []string     `json:"deleted"`
		approval.Outcome
	}{Set: []string{}, Deleted: []string{}}
	if scope != wholeCluster {
		result.Node = &scope
	}
	for _, c := range changes {
		if c.Op == kmsg.IncrementalAlterConfigOpSet {
			result.Set = append(result.Set, c.Name)
			continue
		}
		if err := checkDeletable(ctx, client, scope, c.Name); err != nil {
			return err
		}
		result.Deleted = append(result.Deleted, c.Name)
	}
	effects, err := a.ChangeConfig(ctx, client, scope.resource(changes...), now, dryRun)
	if err != nil {
		return err
	}
	result.Outcome = approval.Outcome{DryRun: dryRun, Effects: effects}
	return a.Print(result, func(w io.Writer) { fmt.Fprintln(w, result.Verb("change"), "the configuration of", scope) })
}

// checkDeletable rejects a misspelled or static key, whose deletion a broker would ignore. A key passes if
// this program knows it as a dynamic setting. It also passes if it has a dynamic value in the scope, since
// the cluster may be newer than this program.
func checkDeletable(ctx context.Context, client *kgo.Client, scope configScope, key string) error {
	for _, def := range metadata.BrokerConfigs() {
		// The offsets' retention is static, but deleting it releases a value that is retained from a former broker.
		if def.Name == key && (!def.ReadOnly || key == "offsets.retention.minutes" && scope == wholeCluster) {
			return nil
		}
	}
	// A listener's setting may be the reason why its node cannot be asked.
	if scope != wholeCluster && metadata.ListenerConfig(key) != nil {
		return nil
	}
	rows, err := describeConfig(ctx, client, scope)
	if err == nil && !slices.ContainsFunc(rows, func(row configRow) bool { return row.Key == key && strings.HasPrefix(row.Source, "dynamic") }) {
		return cli.Usage("--delete %s: not a dynamic broker setting", key)
	}
	return err
}

func (s configScope) resource(changes ...configChange) kmsg.IncrementalAlterConfigsRequestResource {
	return kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: s.resourceName(), Configs: changes}
}
