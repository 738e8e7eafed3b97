// Package nodecheck gives the commands two checks of package standalone, which sets them, without adding to its API.
// Each config is a standalone.Config.
package nodecheck

import (
	"context"
	"errors"
	"log/slog"

	"github.com/pawlbroker/pawl/broker/security"
)

// ErrClusterID is an error of Peers.
var ErrClusterID = errors.New("the cluster id differs")

var (
	// Settings returns the error with which a node would reject its configuration, or else its security settings.
	// It opens no port and writes no file.
	Settings func(config any, log *slog.Logger) (*security.Node, error)
	// Peers returns an error if some voters respond, but none would admit the node with an empty data directory.
	Peers func(ctx context.Context, config any) error
)
