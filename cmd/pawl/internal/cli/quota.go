package cli

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/config/units"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

// This file implements `pawl quota`.

var quotaEntityTypes = []string{"user", "client-id", "ip"}

var quotaKeys = []string{
	"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate",
	"connection_creation_rate",
}

// quotaCommands implements pawl quota.
type quotaCommands struct {
	console *Console
	conn    *Connection
}

func (qc quotaCommands) command(connFlags *connectionFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "quota", Short: "Manage client quotas",
		Example: `  pawl quota set --user alice producer_byte_rate=1048576
  pawl quota list`,
	}
	RequireSubcommand(cmd)
	connFlags.addTo(cmd)
	for _, kind := range quotaEntityTypes {
		cmd.PersistentFlags().String(kind, "", "the quotas of this "+kind)
		cmd.PersistentFlags().Bool("default-"+kind, false, "the quotas of each "+kind+" that has none of its own")
	}
	cmd.AddCommand(qc.quotaSet(), qc.quotaList(), qc.quotaDelete())
	return cmd
}

// quotaEntity maps entity types to names. A nil name is the type's default entity.
type quotaEntity map[string]*string

func (e quotaEntity) String() string {
	var parts []string
	for _, kind := range slices.Backward(slices.Sorted(maps.Keys(e))) { // user first
		name := "<default>"
		if e[kind] != nil {
			name = *e[kind]
		}
		parts = append(parts, kind+"="+terminal.Quote(name))
	}
	return strings.Join(parts, ",")
}

// parseQuotaEntity returns the entity that --user, --client-id, --ip and their --default forms select.
func parseQuotaEntity(cmd *cobra.Command, required bool) (quotaEntity, error) {
	entity := quotaEntity{}
	for _, kind := range quotaEntityTypes {
		nameFlag := cmd.Flag(kind)
		isDefault := cmd.Flag("default-"+kind).Value.String() == "true"
		switch {
		case nameFlag.Changed && isDefault:
			return nil, Usage("--%s and --default-%[1]s cannot be combined", kind)
		case nameFlag.Changed && nameFlag.Value.String() == "":
			return nil, Usage("--%s is empty", kind)
		case nameFlag.Changed || isDefault:
			entity[kind] = nilIfEmpty(nameFlag.Value.String()) // nil for the default entity
		}
	}
	if required && len(entity) == 0 {
		return nil, Usage("name an entity with --user, --client-id, --ip, --default-user, --default-client-id or --default-ip")
	}
	return entity, nil
}

type quota struct {
	Entity quotaEntity `json:"entity"`
	Key    string      `json:"key"`
	Value  float64     `json:"value"`
}

func printQuotas(console *Console, quotas []quota) error {
	slices.SortFunc(quotas, func(a, b quota) int {
		return cmp.Or(cmp.Compare(a.Entity.String(), b.Entity.String()), cmp.Compare(a.Key, b.Key))
	})
	return console.Print(quotas, func(w io.Writer) {
		Row(w, "ENTITY", "QUOTA", "VALUE")
		for _, q := range quotas {
			Row(w, q.Entity, q.Key, strconv.FormatFloat(q.Value, 'f', -1, 64))
		}
	})
}

func checkQuotaKeys(keys ...string) error {
	for _, key := range keys {
		if !slices.Contains(quotaKeys, key) {
			return Usage("unknown quota %q: want one of %s", key, strings.Join(quotaKeys, ", "))
		}
	}
	return nil
}

func (qc quotaCommands) quotaSet() *cobra.Command {
	return &cobra.Command{
		Use: "set QUOTA=VALUE...", Short: "Set quotas of a user, a client id, both, or an IP address",
		Long: `Set quotas of a user, a client id, both, or an IP address. Each broker enforces them separately.

  producer_byte_rate        bytes produced per second
  consumer_byte_rate        bytes fetched per second
  request_percentage        request handling time, as a percentage of one core
  controller_mutation_rate  partitions created or deleted per second
  connection_creation_rate  new connections per second; only for --ip and --default-ip`,
		Example: `  pawl quota set --user alice producer_byte_rate=1MiB consumer_byte_rate=2e6
  pawl quota set --default-user request_percentage=50`,
		RunE: func(cmd *cobra.Command, args []string) error {
			const entityRequired = true
			entity, err := parseQuotaEntity(cmd, entityRequired)
			if err != nil {
				return err
			}
			if len(args) == 0 {
				return Usage("QUOTA=VALUE is missing")
			}
			var quotas []quota
			for _, arg := range args {
				key, text, _ := strings.Cut(arg, "=")
				if err := checkQuotaKeys(key); err != nil {
					return err
				}
				if text, err = units.Expand(key, text); err != nil {
					return Usage("%v", err)
				}
				value, err := strconv.ParseFloat(text, 64)
				if err != nil || !(value > 0) || math.IsInf(value, 0) { // the negation also rejects NaN
					return Usage("%s: want a positive number", arg)
				}
				quotas = append(quotas, quota{entity, key, value})
			}
			return qc.conn.WithController(cmd.Context(), "", func(ctx context.Context, client *kgo.Client) error {
				const remove = false
				if err := alterQuotas(ctx, client, quotas, remove); err != nil {
					return err
				}
				return printQuotas(qc.console, quotas)
			})
		},
	}
}

func (qc quotaCommands) quotaList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List quotas", Args: Positional(), Example: "  pawl quota list --user alice",
		RunE: func(cmd *cobra.Command, _ []string) error {
			const entityRequired = false
			entity, err := parseQuotaEntity(cmd, entityRequired)
			if err != nil {
				return err
			}
			return qc.conn.WithClient(cmd.Context(), "", func(ctx context.Context, client *kgo.Client) error {
				const strict = false
				quotas, err := describeQuotas(ctx, client, entity, strict)
				if err != nil {
					return err
				}
				return printQuotas(qc.console, quotas)
			})
		},
	}
}

func (qc quotaCommands) quotaDelete() *cobra.Command {
	return &cobra.Command{
		Use: "delete [QUOTA...]", Short: "Delete the named quotas of an entity, or all of them",
		Example: "  pawl quota delete --user alice producer_byte_rate",
		RunE: func(cmd *cobra.Command, keys []string) error {
			const entityRequired = true
			entity, err := parseQuotaEntity(cmd, entityRequired)
			if err = cmp.Or(err, checkQuotaKeys(keys...)); err != nil {
				return err
			}
			return qc.conn.WithController(cmd.Context(), "", func(ctx context.Context, client *kgo.Client) error {
				const strict = true
				quotas, err := describeQuotas(ctx, client, entity, strict)
				if err != nil {
					return err
				}
				quotas = slices.DeleteFunc(quotas, func(q quota) bool { return len(keys) > 0 && !slices.Contains(keys, q.Key) })
				if len(quotas) == 0 {
					return errors.New("no quota matches: see pawl quota list")
				}
				const remove = true
				if err := alterQuotas(ctx, client, quotas, remove); err != nil {
					return err
				}
				return printQuotas(qc.console, quotas)
			})
		},
	}
}

// describeQuotas returns the quotas of the entity. Unless strict, it includes the entities that have further
// components, such as user=alice,client-id=app for user=alice.
func describeQuotas(ctx context.Context, client *kgo.Client, entity quotaEntity, strict bool) ([]quota, error) {
	req := kmsg.DescribeClientQuotasRequest{Strict: strict}
	for kind, name := range entity {
		component := kmsg.DescribeClientQuotasRequestComponent{EntityType: kind, MatchType: kmsg.QuotasMatchTypeExact, Match: name}
		if name == nil {
			component.MatchType = kmsg.QuotasMatchTypeDefault
		}
		req.Components = append(req.Components, component)
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	quotas := []quota{}
	for _, entry := range resp.Entries {
		entity := quotaEntity{}
		for _, component := range entry.Entity {
			entity[component.Type] = component.Name
		}
		for _, v := range entry.Values {
			quotas = append(quotas, quota{entity, v.Key, v.Value})
		}
	}
	return quotas, responseError(resp.ErrorCode, resp.ErrorMessage)
}

// alterQuotas sets or removes one or more quotas of a single entity.
func alterQuotas(ctx context.Context, client *kgo.Client, quotas []quota, remove bool) error {
	var entry kmsg.AlterClientQuotasRequestEntry
	for kind, name := range quotas[0].Entity {
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: name})
	}
	for _, q := range quotas {
		entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: q.Key, Value: q.Value, Remove: remove})
	}
	req := kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	for _, result := range resp.Entries {
		err = cmp.Or(err, responseError(result.ErrorCode, result.ErrorMessage))
	}
	return err
}
