// Package deployment runs the servers of pawl chaos and pawl dev --control: a local cluster, schema registries and HTTP proxies.
package deployment

import (
	"context"
	"errors"
	"path/filepath"
	"sync"

	"github.com/pawlbroker/pawl/broker/server/admin"
	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
)

// Deployment is a cluster on loopback whose HTTP services run apart from the brokers, as they do with Kafka.
type Deployment struct {
	*localcluster.Cluster
	schemas *localcluster.Cluster // one node that no fault affects
}

// Start starts a cluster with its files below dir, and waits until it is healthy.
func Start(ctx context.Context, cfg localcluster.Config, dir string) (*Deployment, error) {
	var d Deployment
	var clusterErr, schemasErr error
	var starting sync.WaitGroup
	starting.Go(func() { d.Cluster, clusterErr = startCluster(ctx, cfg, filepath.Join(dir, "cluster")) })
	starting.Go(func() {
		d.schemas, schemasErr = startCluster(ctx, localcluster.Config{Nodes: 1}, filepath.Join(dir, "registry"))
	})
	starting.Wait()
	if err := errors.Join(clusterErr, schemasErr); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return &d, nil
}

// startCluster may return a cluster to close together with an error.
func startCluster(ctx context.Context, cfg localcluster.Config, dir string) (*localcluster.Cluster, error) {
	cfg.Settings = append([]string{"pawl.monitor.interval.ms=0", "share.coordinator.state.topic.num.partitions=3"}, cfg.Settings...)
	c, err := localcluster.New(ctx, cfg, localcluster.Loopback(dir))
	if err != nil {
		return nil, err
	}
	return c, c.Restart()
}

// Close kills all nodes.
func (d *Deployment) Close() (err error) {
	for _, c := range []*localcluster.Cluster{d.Cluster, d.schemas} {
		if c != nil {
			err = errors.Join(err, c.Close())
		}
	}
	return err
}

// Endpoints are the addresses that an application needs.
type Endpoints struct {
	Brokers     []string `json:"brokers"`
	RegistryURL string   `json:"registry"`
	ProxyURL    string   `json:"proxy"`
}

// Serve runs a schema registry and an HTTP proxy on free ports until ctx ends. The proxy reaches the cluster through
// brokers. fails decides whether a request gets the status 503. Any goroutine may call Serve.
func (d *Deployment) Serve(ctx context.Context, brokers []string, fails func(localcluster.Service) bool) (Endpoints, error) {
	addrs := admin.Addresses{Registry: "127.0.0.1:0", Proxy: "127.0.0.1:0"}
	servers, err := admin.StartDetached(d.schemas.Nodes[0].Broker(), addrs, brokers, d.NewestImage,
		func(service string) bool { return fails(localcluster.Service(service)) })
	if err != nil {
		return Endpoints{}, err
	}
	context.AfterFunc(ctx, servers.Close)
	return Endpoints{brokers, "http://" + servers.Registry, "http://" + servers.Proxy}, nil
}
