package standalone

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/backend"
)

// openObjectStore returns the store of tiered topics, or nil if the node has none. It makes no request: a node must
// start during an outage of the store.
func openObjectStore(cfg metadata.BrokerConfig, log *slog.Logger) (func(context.Context) objstore.Store, error) {
	text, enabled := cfg.Text("pawl.remote.url"), cfg.Bool("remote.log.storage.system.enable")
	switch {
	case text == "" && enabled:
		// Kafka's configurations name a plugin instead, and must still start.
		log.Warn("tiered storage stays off: remote.log.storage.system.enable needs pawl.remote.url")
		return nil, nil
	case text == "":
		return nil, nil
	case !enabled:
		return nil, fmt.Errorf("%w: pawl.remote.url needs remote.log.storage.system.enable=true", metadata.ErrInvalidConfig)
	}
	var client *backend.Client
	url, err := objstore.ParseURL(text)
	if err == nil {
		client, err = backend.Open(url)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: pawl.remote.url: %w", metadata.ErrInvalidConfig, err)
	}
	log.Info("tiered storage is on", slog.String("url", url.String()))
	return client.Store, nil
}
