package cli

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use WithMessage.
func Because(err error, message string) error { return WithMessage(err, message) }

// Deprecated: Use ExplainPartitionError.
func OfPartition(ctx context.Context, admin *kadm.Client, topic string, partition int32, err error) error {
	return ExplainPartitionError(ctx, admin, topic, partition, err)
}

// Deprecated: Use IsUnsupported.
func Unserved(err error) bool { return IsUnsupported(err) }

// Deprecated: Use RequireSubcommand.
func Within(cmd *cobra.Command) { RequireSubcommand(cmd) }

// Deprecated: Use BrokerTimeoutMillis.
func (a *App) LimitMillis() int32 { return a.BrokerTimeoutMillis() }
