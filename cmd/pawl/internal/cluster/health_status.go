package cluster

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/dialer"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/probe"
)

// This file fetches the cluster's health status, preferring the controller's. Each broker runs a health
// monitor that computes its own view, unless the monitor is off or the release is too old to have one.

// statusResult is one broker's response to a status request.
type statusResult struct {
	broker *kgo.Broker
	status *health.Status // nil if the broker has no monitor
	err    error
}

// requestStatus asks one broker for its status, which travels in a tagged field of DescribeLogDirs. A broker
// that does not support the request yields neither a status nor an error.
func requestStatus(ctx context.Context, b *kgo.Broker) statusResult {
	r := statusResult{broker: b}
	resp, err := b.Request(ctx, health.NewRequest())
	if err != nil {
		if !cli.IsUnsupported(err) {
			r.err = err
		}
		return r
	}
	dirs := resp.(*kmsg.DescribeLogDirsResponse)
	r.err = kerr.ErrorForCode(dirs.ErrorCode)
	if r.err == nil {
		r.status, r.err = health.StatusOf(dirs)
	}
	return r
}

// The qualities of a result, from the least to the most current.
const (
	noStatus = iota
	withoutMetadata
	withoutController // the node has no contact with a controller
	fromOtherNode
	fromController
)

func (r *statusResult) quality() int {
	switch {
	case r.status == nil:
		return noStatus
	case len(r.status.Nodes) == 0:
		return withoutMetadata
	case r.status.Controller < 0:
		return withoutController
	case r.status.Controller != r.status.Node: // Node is the id of the responding node
		return fromOtherNode
	}
	return fromController
}

// fetchStatus returns the best status that is available, or nil if the brokers have no monitor. It returns an
// error only if every request fails.
//
// It asks all seed brokers at once, and also the controller that their responses name. The controller's own
// status is returned as soon as it arrives. Otherwise the best status so far is returned once all brokers
// have responded or failed. If one is slow or hung, fetchStatus instead waits for probe.Timeout and then asks
// the broker with the best status again, because that may have noticed the problem by then.
func fetchStatus(ctx context.Context, client *kgo.Client) (*health.Status, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	seeds := client.SeedBrokers()
	results := make(chan statusResult, len(seeds)+1)
	pending := 0 // requests whose results have not been received
	request := func(b *kgo.Broker) {
		pending++
		go func() { results <- requestStatus(ctx, b) }()
	}
	for _, b := range seeds {
		request(b)
	}

	var best *statusResult
	// hungErr is set once the dialer has found a hung broker, one that does not respond while others do.
	// firstErr is the first error of any other kind, preferably from a broker that has accepted the connection.
	var firstErr, hungErr error
	// slowTimer fires probe.Timeout after best last improved. If a broker is hung, the loop waits for it even
	// when no request is pending.
	var slowTimer <-chan time.Time
	for pending > 0 || (hungErr != nil && best != nil) {
		select {
		case <-slowTimer:
			retryCtx, cancel := context.WithTimeout(ctx, probe.Timeout)
			status := requestStatus(retryCtx, best.broker).status
			cancel()
			return cmp.Or(status, best.status), nil
		case r := <-results:
			pending--
			if errors.Is(r.err, dialer.ErrHung) { // another broker has responded
				hungErr = r.err
				continue
			}
			if r.err != nil {
				if firstErr == nil || isDialFailure(firstErr) && !isDialFailure(r.err) {
					firstErr = r.err
				}
				continue
			}
			if best != nil && r.quality() <= best.quality() {
				continue
			}
			best = &r
			slowTimer = time.After(probe.Timeout)
			// The controller's own status is final. If another node names the controller, ask that too.
			s := r.status
			if s != nil && s.Controller == s.Node {
				return s, nil
			}
			if s != nil && s.Controller >= 0 {
				request(client.Broker(int(s.Controller)))
			}
		}
	}
	if best == nil {
		return nil, cmp.Or(firstErr, hungErr)
	}
	return best.status, nil
}

func isDialFailure(err error) bool {
	netErr, ok := errors.AsType[*net.OpError](err)
	return ok && netErr.Op == "dial"
}
