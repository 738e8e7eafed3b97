package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/storage/record"
)

func recoverSkip(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "skip TOPIC PARTITION FIRST-LAST",
		Short: "Give up the records of a tiered partition whose objects are lost",
		Long: `Let consumers skip the lost records within a range of offsets, which pawl cluster health names. The partition's leader reads
the range's objects first, and keeps every record that they or its disk still have. Older and newer records stay.`,
		Example: "  pawl recover skip events 0 1200-1799",
		Args:    cli.Positional("TOPIC", "PARTITION", "FIRST-LAST"),
	}
	a.ClientFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		partition, err := strconv.ParseUint(args[1], 10, 31)
		if err != nil {
			return cli.Usage("PARTITION %s: want a number", args[1])
		}
		firstText, lastText, _ := strings.Cut(args[2], "-")
		first, firstErr := strconv.ParseUint(firstText, 10, 62)
		last, lastErr := strconv.ParseUint(lastText, 10, 62)
		if firstErr != nil || lastErr != nil || first > last {
			return cli.Usage("FIRST-LAST %s: want two ascending offsets, such as 1200-1799", args[2])
		}
		req := wire.SkipLostRequest(args[0], int32(partition), record.Offset(first), record.Offset(last+1))
		if err := a.WithClient(cmd.Context(), args[0], func(ctx context.Context, client *kgo.Client) error { return skipLost(ctx, client, req) }); err != nil {
			return err
		}
		return a.Print(map[string]any{"topic": args[0], "partition": partition, "first": first, "last": last}, func(w io.Writer) {
			fmt.Fprintf(w, "Consumers of %s-%d now skip the lost records within offsets %d-%d.\n", args[0], partition, first, last)
		})
	}
	return cmd
}

// skipLost repeats the request until the leader has finished with it.
func skipLost(ctx context.Context, client *kgo.Client, req *kmsg.DeleteRecordsRequest) error {
	for pending := false; ; pending = true {
		resp, err := req.RequestWith(ctx, client)
		if err == nil && len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
			err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		}
		switch {
		case errors.Is(err, kerr.OffsetOutOfRange):
			return errors.New("the range holds no lost object, and nothing was changed; pawl cluster health names the offsets")
		case err != nil && pending && ctx.Err() != nil:
			return errors.New("the leader has not finished, and goes on; see pawl cluster health")
		case !errors.Is(err, kerr.OffsetNotAvailable):
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}
