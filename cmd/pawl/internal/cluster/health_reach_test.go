package cluster

import (
	"context"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/dialer"
)

func TestDroppedPortIsAProblemButASlowBrokerIsNot(t *testing.T) {
	for dialErr, wantProblems := range map[error]int{nil: 0, &net.DNSError{IsTimeout: true}: 0, os.ErrDeadlineExceeded: 1} {
		ctx := dialer.WithNetwork(t.Context(), func(context.Context, string, string) (net.Conn, error) {
			conn, _ := net.Pipe()
			return conn, dialErr
		})
		failures := map[int32]error{2: dialer.ErrHung}
		markDropped(ctx, kadm.BrokerDetails{{NodeID: 1}, {NodeID: 2}}, failures)
		var r healthReport
		if r.addUnreachable(failures, true); len(r.Problems) != wantProblems {
			t.Errorf("after the dial error %v: %+v", dialErr, r)
		}
	}
}

func TestConnectionLimitIsNotBlamedOnTLS(t *testing.T) {
	full := problem{Kind: health.RequestsFailing, Resource: health.Resource{Node: new(int32(2))}, Cause: "max.connections"}
	for want, known := range map[string][]problem{"connection limit": nil, full.Cause: {full}} {
		r := healthReport{Problems: known}
		r.addUnreachable(map[int32]error{2: &kgo.ErrFirstReadEOF{}}, true)
		if got := r.Problems[len(known)].Cause; !strings.Contains(got, want) {
			t.Errorf("the cause is %q, want %q", got, want)
		}
	}
}

func TestFencingIsTheHeadlineOfAnAbsentVoter(t *testing.T) {
	var r healthReport
	for _, kind := range []health.Kind{health.VoterSilent, health.NodeFenced} {
		r.Problems = append(r.Problems, problem{Kind: kind, Resource: health.Resource{Node: new(int32(3))}, Cause: "it is down", NextStep: "start it"})
	}
	var out strings.Builder
	if r.print(&out); !strings.HasPrefix(out.String(), "node-fenced, node 3") {
		t.Errorf("health prints:\n%s", &out)
	}
}
