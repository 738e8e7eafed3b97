package chart

import (
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cluster"
)

func TestLevelBelowTheFloorIsRejected(t *testing.T) {
	for level, wantRejected := range map[metadata.FeatureLevel]bool{metadata.FloorLevel - 1: true, metadata.FloorLevel: false} {
		cfg := standalone.DefaultConfig(1)
		cfg.DataDir, cfg.Listen, cfg.Node.MaxLevel = t.TempDir(), "127.0.0.1:0", level
		b, err := standalone.Start(cfg, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		defer b.Shutdown()
		<-b.Ready()
		var out strings.Builder
		app := cli.New(nil, &out, io.Discard, func(name string) string { return map[string]string{"PAWL_BROKERS": b.Addr()}[name] })
		newRoot := func(a *cli.App) *cobra.Command {
			root := a.Root()
			root.AddCommand(cluster.Command(a))
			return root
		}
		err = (&step{app: app, newRoot: newRoot}).checkLevel(t.Context())
		if rejected := err != nil && strings.Contains(err.Error(), metadata.FloorRelease); rejected != wantRejected || out.Len() > 0 {
			t.Errorf("level %d: %v %s", level, err, &out)
		}
	}
}
