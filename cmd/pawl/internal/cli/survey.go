package cli

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/probe"
)

// This file collects health reports directly from nodes. They explain timeouts, and let `pawl recover
// quorum` check the running nodes.

// NodeReport is what the node at an address says about its cluster.
type NodeReport struct {
	Address string
	Status  *health.Status // nil if the node runs no health monitor
	// ClusterID is empty if the node does not serve yet.
	ClusterID string
	Err       error
}

// FetchHealthReports asks the node at each address for its health, concurrently and within a few seconds.
// A node responds even without a controller.
func (c *Connection) FetchHealthReports(ctx context.Context, addresses []string) []NodeReport {
	// The limit is short by default. An explicit --timeout can raise it, up to defaultTimeout.
	limit := min(c.timeout.Duration, probe.Timeout)
	if c.timeout.explicit {
		limit = min(c.timeout.Duration, defaultTimeout)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	reports := make([]NodeReport, len(addresses))
	var requests sync.WaitGroup
	for i, address := range addresses {
		reports[i].Address = address
		requests.Go(func() { reports[i].Err = c.fillReport(ctx, &reports[i]) })
	}
	requests.Wait()
	return reports
}

// healthCheckOption marks a client as a health check, which a node serves even if it cannot finish starting.
func healthCheckOption() kgo.Opt { return kgo.SoftwareNameAndVersion(health.ClientSoftware, "1") }

// fillReport sets r.Status and r.ClusterID from the node at r.Address.
func (c *Connection) fillReport(ctx context.Context, r *NodeReport) error {
	// Use an unwatched connection. The dial of a watched one fails for a hung node, which would then look like one that is down.
	opts, tlsConfig, err := c.options()
	if err != nil {
		return err
	}
	opts = append(opts, kgo.Dialer(func(ctx context.Context, _, addr string) (net.Conn, error) {
		return c.dialer.Connect(ctx, addr, tlsConfig)
	}))
	client, err := c.newClient([]string{r.Address}, opts, healthCheckOption())
	if err != nil {
		return err
	}
	defer client.Close()
	node := client.SeedBrokers()[0]
	// The health request and the status travel in a DescribeLogDirs request and its response.
	resp, err := node.Request(ctx, health.NewRequest())
	if err != nil {
		return err
	}
	dirs := resp.(*kmsg.DescribeLogDirsResponse)
	if err := kerr.ErrorForCode(dirs.ErrorCode); err != nil {
		return err
	}
	if r.Status, err = health.StatusOf(dirs); err != nil {
		return err
	}
	// A node without a controller may not respond to Metadata, so it is not asked for the cluster id.
	if r.Status != nil && r.Status.Controller < 0 {
		return nil
	}
	req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
	if resp, err := req.RequestWith(ctx, node); err == nil && resp.ClusterID != nil {
		r.ClusterID = *resp.ClusterID
	}
	return nil
}

// diagnosisTimeout limits the wait for the health reports that explain a timeout, since a node may be hung.
const diagnosisTimeout = time.Second

// diagnose fetches the bootstrap brokers' health reports in the background after delay. wait blocks until
// the reports are ready and returns them, or nil if ctx ended during the delay. It may be called more than
// once.
func (c *Connection) diagnose(ctx context.Context, delay time.Duration) (wait func() []NodeReport) {
	reports := make(chan []NodeReport, 1)
	go func() {
		defer close(reports)
		select {
		case <-ctx.Done():
		case <-time.After(delay):
			ctx, cancel := context.WithTimeout(ctx, diagnosisTimeout)
			defer cancel()
			reports <- c.FetchHealthReports(ctx, c.brokers)
		}
	}()
	return sync.OnceValue(func() []NodeReport { return <-reports })
}

// diagnoseNow fetches the bootstrap brokers' health reports and waits for them.
func (c *Connection) diagnoseNow(ctx context.Context) []NodeReport {
	wait := c.diagnose(ctx, 0)
	return wait()
}

// explainNoController explains the timeout err with a missing controller if every node that returned a
// status reports that problem. Otherwise, or if no node returned one, it returns nil.
func explainNoController(err error, reports []NodeReport) error {
	var best *health.Status
	var problem health.Problem
	for _, r := range reports {
		if r.Status == nil {
			continue
		}
		i := slices.IndexFunc(r.Status.Problems, func(p health.Problem) bool { return p.Kind == health.NoController })
		if i < 0 {
			return nil
		}
		// Prefer the report that lists the most nodes: a node with an empty data directory knows little
		// about the cluster.
		if best == nil || len(r.Status.Nodes) > len(best.Nodes) {
			best, problem = r.Status, r.Status.Problems[i]
		}
	}
	if best == nil {
		return nil
	}
	return fmt.Errorf("%w: the cluster has no active controller: %s: %s", err, problem.Cause, problem.NextStep)
}
