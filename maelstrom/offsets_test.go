package maelstrom

import (
	"context"
	"log/slog"
	"maps"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// lossyRequester loses or delays offset commits.
type lossyRequester struct {
	requester
	lose int // number of upcoming commits whose responses are lost
	hold int // number of upcoming commits held back until deliver
	held []*kmsg.OffsetCommitRequest
}

func (p *lossyRequester) request(ctx context.Context, to metadata.NodeID, req kmsg.Request) (kmsg.Response, error) {
	commit, ok := req.(*kmsg.OffsetCommitRequest)
	switch {
	case ok && p.hold > 0:
		p.hold--
		p.held = append(p.held, commit)
	case ok && p.lose > 0:
		p.lose--
		p.requester.request(ctx, to, req)
	default:
		return p.requester.request(ctx, to, req)
	}
	<-ctx.Done()
	return nil, errNoResponse
}

func (p *lossyRequester) deliver(t *testing.T, ctx context.Context) {
	for _, commit := range p.held {
		if _, err := p.requester.request(ctx, 0, commit); err != nil {
			t.Error(err)
		}
	}
}

// withBroker runs a test in virtual time with one real broker, which the services of all
// nodes share.
func withBroker(t *testing.T, do func(ctx context.Context, p *lossyRequester, serve func(node string) *service)) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		broker, err := startInstance(Config{Dir: dir}, singleNodeCluster, nil, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		defer broker.close()
		ctx, cancel := context.WithTimeout(t.Context(), requestTimeout)
		defer cancel()
		p := &lossyRequester{requester: broker.requester}
		do(ctx, p, func(node string) *service {
			c, err := newCluster(node, []string{"n0", "n1"})
			if err != nil {
				t.Fatal(err)
			}
			s := newService(p, c, acksAll)
			s.cluster = singleNodeCluster // where topics are placed
			return s
		})
	})
}

func commitAll(t *testing.T, ctx context.Context, s *service, commits ...map[string]int64) {
	t.Helper()
	for _, offsets := range commits {
		if err := s.commit(ctx, offsets); err != nil {
			t.Fatal(err)
		}
	}
}

func expectCommitted(t *testing.T, ctx context.Context, s *service, want map[string]int64) {
	t.Helper()
	if got, err := s.listCommitted(ctx, []string{"7", "9", "11"}); err != nil || !maps.Equal(got, want) {
		t.Errorf("%s: committed %v, error %v, want %v", s.group, got, err, want)
	}
}

// The greatest offset wins, whichever node or process committed it.
func TestGreatestCommittedOffsetSurvivesRestart(t *testing.T) {
	withBroker(t, func(ctx context.Context, _ *lossyRequester, serve func(string) *service) {
		here, there := serve("n0"), serve("n1")
		commitAll(t, ctx, here, map[string]int64{"7": 4, "9": 0}, map[string]int64{"7": 2}, nil, map[string]int64{"7": 6})
		commitAll(t, ctx, there, map[string]int64{"7": 5, "9": 3})
		again := serve("n0")
		commitAll(t, ctx, again, map[string]int64{"7": 1})
		for _, s := range []*service{here, there, again} {
			expectCommitted(t, ctx, s, map[string]int64{"7": 6, "9": 3})
		}
	})
}

func TestCommitIsRetried(t *testing.T) {
	withBroker(t, func(ctx context.Context, p *lossyRequester, serve func(string) *service) {
		p.lose = 1
		s := serve("n0")
		commitAll(t, ctx, s, map[string]int64{"7": 4})
		expectCommitted(t, ctx, s, map[string]int64{"7": 4})
	})
}

// In Kafka the last commit wins, so the delayed one must be fenced.
func TestDelayedCommitDoesNotLowerOffset(t *testing.T) {
	withBroker(t, func(ctx context.Context, p *lossyRequester, serve func(string) *service) {
		p.hold = 1
		s := serve("n0")
		commitAll(t, ctx, s, map[string]int64{"7": 4}, map[string]int64{"7": 6})
		p.deliver(t, ctx)
		expectCommitted(t, ctx, s, map[string]int64{"7": 6})
	})
}

// A definite error would make the workload's client believe that its poll had
// not happened either.
func TestCommitNeverFailsDefinitely(t *testing.T) {
	withBroker(t, func(ctx context.Context, p *lossyRequester, serve func(string) *service) {
		p.hold = 1000
		err := serve("n0").commit(ctx, map[string]int64{"7": 4})
		if err == nil || errorCode(err).Definite() {
			t.Errorf("error %v, want one that is not definite", err)
		}
	})
}
