package cluster

// This file reports the brokers that the cluster takes for healthy, but that the command itself cannot reach.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/dialer"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/probe"
)

// connectTimeout lets TCP send its first packet at least twice.
const connectTimeout = 2500 * time.Millisecond

var errDropped = errors.New("TCP connections time out, as when a firewall drops the port")

func isSlow(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, dialer.ErrHung)
}

// examineFailures removes the brokers that Metadata omits, because they lack the client's listener, and finds out
// whether those that seem slow can be reached at all.
func examineFailures(ctx context.Context, client *kgo.Client, failures map[int32]error) {
	if len(failures) == 0 {
		return
	}
	listCtx, cancel := context.WithTimeout(ctx, probe.Timeout)
	defer cancel()
	if listed, err := kadm.NewClient(client).ListBrokers(listCtx); err == nil {
		maps.DeleteFunc(failures, func(node int32, _ error) bool { return !slices.Contains(listed.NodeIDs(), node) })
		markDropped(ctx, listed, failures)
	}
}

// markDropped replaces the failure of a slow broker with errDropped if a bare TCP connection times out too. The kernel
// accepts those even for a process that is busy or paused.
func markDropped(ctx context.Context, brokers kadm.BrokerDetails, failures map[int32]error) {
	dialCtx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	var dials sync.WaitGroup
	var mu sync.Mutex
	for _, b := range slices.DeleteFunc(brokers, func(b kadm.BrokerDetail) bool { return !isSlow(failures[b.NodeID]) }) {
		dials.Go(func() {
			addr := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
			conn, err := dialer.Network(ctx)(dialCtx, "tcp", addr)
			if err == nil {
				conn.Close()
			}
			netErr, ok := errors.AsType[net.Error](err)
			_, inLookup := errors.AsType[*net.DNSError](err)
			if ok && netErr.Timeout() && !inLookup && ctx.Err() == nil {
				mu.Lock()
				defer mu.Unlock()
				failures[b.NodeID] = fmt.Errorf("%s: %w", addr, errDropped)
			}
		})
	}
	dials.Wait()
}

// addUnreachable reports the brokers to which the command's own requests have failed. A failure is only a notice if the
// broker may be slow, or if no other has responded, as when the command connects through a tunnel.
func (r *healthReport) addUnreachable(failures map[int32]error, anyResponded bool) {
	for _, node := range slices.Sorted(maps.Keys(failures)) {
		err := failures[node]
		p := problem{
			Kind: health.NodeUnreachable, Resource: health.Resource{Node: &node}, Severity: health.Warning,
			Text: "this command cannot connect to the broker's advertised address", Cause: err.Error(),
			NextStep: "unless clients use another network, check that the broker is running, and correct its --advertise or its certificate",
		}
		rejecting := slices.IndexFunc(r.Problems, func(p problem) bool {
			return p.Kind == health.RequestsFailing && p.Node != nil && *p.Node == node
		})
		_, closedAtOnce := errors.AsType[*kgo.ErrFirstReadEOF](err)
		switch {
		case errors.Is(err, errDropped):
			p.NextStep = "unless clients use another network, open that port or correct the broker's --advertise; until then, stop the node, which moves its leaderships"
		case errors.Is(err, kerr.SaslAuthenticationFailed):
			p.NextStep = "find the reason in its log, such as an outdated keytab"
		case rejecting >= 0:
			p.Cause, p.NextStep = r.Problems[rejecting].Cause, r.Problems[rejecting].NextStep
		case closedAtOnce:
			p.Cause = "the broker closes new connections, as at a connection limit or with another security protocol"
			p.NextStep = "find the reason in its log"
		}
		if anyResponded && !isSlow(err) {
			p.AffectsClients = true
			r.Problems = append(r.Problems, p)
		} else {
			r.Notices = append(r.Notices, p)
		}
	}
}
