package serve

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/server/admin"
)

// isHeld reports whether the Helm chart's value hold lists the node. Older images would reject a variable that
// begins with PAWL_.
func isHeld(opts options) bool {
	return slices.Contains(strings.Fields(os.Getenv("HELD_PAWL_NODES")), fmt.Sprint(opts.broker.Node.ID))
}

// hold keeps a pod alive until ctx ends, and leaves its data directories to commands such as pawl recover.
func hold(ctx context.Context, opts options, log *slog.Logger) error {
	server, err := admin.ServeWaiting(&opts.broker, opts.httpAddr, opts.admin, log)
	if err != nil {
		return err
	}
	log.Warn("this node is held; to start it, remove it from the chart's value hold, and delete its pod")
	<-ctx.Done()
	return server.Close()
}
