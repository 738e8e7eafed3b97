package sim

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/client"
)

// Blocking helpers for the checks that follow the faults.

// poll runs the world until pending returns "" or the run is over, and then returns "".
// After the limit it returns what is still pending.
func (w *World) poll(limit time.Duration, pending func() string) string {
	for deadline := w.k.Now().Add(limit); !w.over(); w.runUntil(100*time.Millisecond, w.ended) {
		if what := pending(); what == "" || w.k.Now() > deadline {
			return what
		}
	}
	return ""
}

// requestOnce sends a request to the leader of p, or to any node if p is nil.
func (w *World) requestOnce(p *history.Partition, req kmsg.Request) (resp kmsg.Response, err error) {
	done, err := false, client.ErrNoAnswer
	handle := func(r kmsg.Response, e error) { resp, err, done = r, e, true }
	if p == nil {
		w.patron.Ask(req, handle)
	} else {
		w.patron.AskLeader(*p, nil, req, handle)
	}
	w.runUntil(healLimit, func() bool { return done })
	if p != nil && err == nil && len(client.Errors(resp)) > 0 {
		w.patron.Moved(*p)
	}
	return resp, err
}

// request retries until a response has no error. It returns nil if the run is over.
func (w *World) request(p *history.Partition, req kmsg.Request) kmsg.Response {
	return w.requestUntil(w.over, p, req)
}

// requestUntil is request with a further reason to give up.
func (w *World) requestUntil(giveUp func() bool, p *history.Partition, req kmsg.Request) (success kmsg.Response) {
	failure := w.poll(healLimit, func() string {
		switch resp, err := w.requestOnce(p, req); {
		case giveUp():
		case err != nil:
			return err.Error()
		case len(client.Errors(resp)) > 0:
			return fmt.Sprint("error codes ", client.Errors(resp))
		default:
			success = resp
		}
		return ""
	})
	if failure != "" {
		w.stuck = fmt.Sprintf("%s keeps failing: %s", kmsg.NameForKey(req.Key()), failure)
	}
	return success
}
