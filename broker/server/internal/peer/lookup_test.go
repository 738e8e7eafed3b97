package peer

import (
	"context"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pawlbroker/pawl/broker/wire"
)

func TestDialsOutliveTheNameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := call(t, DefaultConfig())
		d := &peerDialer{client: c.Client, peer: wire.Peer{Host: "node2.test", Port: 1}, ctx: t.Context()}
		const slow, timeout = 5 * time.Second, 2 * time.Second
		noServer, noName := &net.DNSError{IsTimeout: true}, &net.DNSError{IsNotFound: true}
		for _, step := range []struct {
			name, answer string
			lookupErr    error
			lookupTakes  time.Duration
			listening    string
			wantErr      error
			wantTime     time.Duration
		}{
			{"the first lookup has its own time", "a b", nil, slow, "b:1", nil, slow + timeout},
			{"the working address comes first", "a b", nil, 0, "b:1", nil, 0},
			{"a silent server", "", noServer, slow, "b:1", nil, lookupGrace},
			{"a failing server", "", noServer, 0, "b:1", nil, 0},
			{"a new address comes late", "c", nil, slow, "c:1", os.ErrDeadlineExceeded, lookupGrace + 2*timeout},
			{"the next dial has it", "c", nil, slow, "c:1", nil, lookupGrace},
			{"a new address comes in time", "d", nil, 0, "d:1", nil, 0},
			{"the name is deleted", "", noName, 0, "d:1", noName, 0},
		} {
			c.lookup = func(ctx context.Context, _ string) ([]string, error) {
				if sleep(ctx, step.lookupTakes); ctx.Err() != nil {
					return nil, ctx.Err()
				}
				return strings.Fields(step.answer), step.lookupErr
			}
			c.dial = func(_ context.Context, _, addr string) (net.Conn, error) {
				if addr != step.listening {
					time.Sleep(timeout)
					return nil, os.ErrDeadlineExceeded
				}
				return nil, nil
			}
			start := time.Now()
			if _, err := d.dial(t.Context()); err != step.wantErr {
				t.Errorf("%s: error %v, want %v", step.name, err, step.wantErr)
			}
			if took := time.Since(start); took != step.wantTime {
				t.Errorf("%s: took %v, want %v", step.name, took, step.wantTime)
			}
			c.workers.Wait()
		}
	})
}

func TestUnansweredQueryIsRepeated(t *testing.T) {
	type reply struct {
		after time.Duration
		err   error
	}
	lost, slow, failed := reply{after: time.Hour}, reply{after: 5 * time.Second}, reply{err: &net.DNSError{IsTemporary: true}}
	for _, row := range []struct {
		name         string
		first, later reply
		wantTime     time.Duration
		wantErr      error
	}{
		{"a prompt server", reply{}, lost, 0, nil},
		{"the first query is lost", lost, reply{}, time.Second, nil},
		{"a slow server", slow, slow, slow.after, nil},
		{"a slow server that rejects repetitions", slow, failed, slow.after, nil},
		{"a dead server", lost, lost, lookupTimeout, context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := call(t, DefaultConfig())
			var queries atomic.Int64
			c.lookup = func(ctx context.Context, _ string) ([]string, error) {
				r := row.later
				if queries.Add(1) == 1 {
					r = row.first
				}
				if sleep(ctx, r.after); ctx.Err() != nil {
					return nil, ctx.Err()
				}
				return []string{"a"}, r.err
			}
			d := &peerDialer{client: c.Client, peer: wire.Peer{Host: "node2.test"}, ctx: t.Context()}
			start := time.Now()
			if _, err := d.resolve(t.Context()); err != row.wantErr {
				t.Errorf("%s: error %v, want %v", row.name, err, row.wantErr)
			}
			c.workers.Wait()
			if took := time.Since(start); took != row.wantTime {
				t.Errorf("%s: took %v, want %v", row.name, took, row.wantTime)
			}
			if got, most := queries.Load(), 1+int64(row.wantTime/time.Second); got > most {
				t.Errorf("%s: %d queries, want at most %d", row.name, got, most)
			}
		})
	}
}

func TestFailedLookupIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := call(t, DefaultConfig())
		c.lookup = func(_ context.Context, host string) ([]string, error) {
			return nil, &net.DNSError{Name: host, Err: "i/o timeout"}
		}
		c.SetPeers([]wire.Peer{{ID: 2, Host: "node2.test", Port: 1}})
		synctest.Wait()
		if got := c.Failures(); len(got) != 1 || !strings.HasSuffix(got[0].Error, "lookup node2.test: i/o timeout") {
			t.Errorf("got %+v", got)
		}
	})
}

func TestBrokenConnectionIsReportedForAWhile(t *testing.T) {
	for age, want := range map[time.Duration]bool{0: true, brokenReportPeriod: false} {
		f := linkFailure{syscall.ETIMEDOUT, true, time.Now().Add(-age)}
		if f.isCurrent(false) {
			t.Error("reported before another connection has opened")
		}
		if got := f.isCurrent(true); got != want {
			t.Errorf("after %v: reported is %t", age, got)
		}
	}
}
