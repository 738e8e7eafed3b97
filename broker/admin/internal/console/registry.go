package console

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/standalone"
	"github.com/pawlbroker/pawl/internal/registry"
	"github.com/pawlbroker/pawl/internal/schema/serde"
)

// This file connects the console to the schema registry, with the node's own permissions.

const (
	codecCacheBytes    = 16 << 20
	maxRegistryRetries = 10
)

// requireSchemas returns an error unless the caller may read the registry, by the rule for Kafka clients.
func (r *request) requireSchemas() error {
	return r.caller.Require(opRead, topicResource, metadata.Schemas)
}

// withSchemas makes an endpoint require the permission to read the registry.
func withSchemas(next endpoint) endpoint {
	return func(r *request) (any, error) {
		if err := r.requireSchemas(); err != nil {
			return nil, err
		}
		return next(r)
	}
}

func (r *request) registry() *registry.Client {
	return newRegistryClient(r.client.SeedBrokers()[0].Request)
}

// newCodec returns the codec that all calls share. It connects only when a schema is not cached.
func newCodec(node *standalone.Broker) *serde.Codec {
	return serde.New(newRegistryClient(func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		client, err := newClient(node)
		if err != nil {
			return nil, err
		}
		defer client.Close()
		return client.SeedBrokers()[0].Request(ctx, req)
	}), codecCacheBytes)
}

// newClient returns a client with the node's permissions. It connects only if it sends a request.
func newClient(node *standalone.Broker) (*kgo.Client, error) {
	return kgo.NewClient(append(node.ClientOptions(), kgo.ClientID("pawl-console"), kgo.DisableClientMetrics(), kgo.BrokerMaxReadBytes(maxResponseBytes))...)
}

func newRegistryClient(send func(context.Context, kmsg.Request) (kmsg.Response, error)) *registry.Client {
	return &registry.Client{Send: send, Backoff: func(ctx context.Context, retry int) error {
		if retry >= maxRegistryRetries {
			return context.DeadlineExceeded
		}
		select {
		case <-time.After(registry.Delay(retry)):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}}
}
