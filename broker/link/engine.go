package link

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// Tuning has the intervals and sizes of an engine. A zero field has its default.
type Tuning struct {
	Poll         time.Duration // between looks at the node's metadata; retries back off to 20 times that
	SyncInterval time.Duration // between copies of everything but records
	FetchWait    time.Duration // for new records on the source
	Quiet        time.Duration // for which the source must have no writes before a promotion
	FetchBytes   int32         // of all fetches that one link has in flight on one broker
}

// Engine runs one broker's part of every link.
type Engine struct {
	env     Env
	runners []*runner // one for each link; Env.Lock guards the variable, and the slice is immutable
}

// New returns an idle engine.
func New(env Env) *Engine {
	env.readers = new(readers)
	t := &env.Tuning
	t.Poll = cmp.Or(t.Poll, 100*time.Millisecond)
	t.SyncInterval = cmp.Or(t.SyncInterval, 5*time.Second)
	t.FetchWait = cmp.Or(t.FetchWait, 500*time.Millisecond)
	t.Quiet = cmp.Or(t.Quiet, 2*time.Second)
	t.FetchBytes = cmp.Or(t.FetchBytes, 8<<20)
	if env.Protect == nil {
		env.Protect = func(task func()) error {
			task()
			return nil
		}
	}
	return &Engine{env: env}
}

// Run follows the links in the node's metadata until Env.Sleep fails. A host need not call it before the first link.
func (e *Engine) Run() {
	defer e.setRunners(nil)
	for err := e.env.Sleep(0); err == nil; err = e.env.Sleep(e.env.Tuning.Poll) {
		var runners []*runner
		for l := range e.env.Image().Links() {
			r := e.runnerOf(l)
			if r == nil && l.State == metadata.LinkPaused { // it has no tasks
				r = &runner{session: session{env: e.env, link: l}, stopped: true, notes: e.lastNotes(l.ID)}
			} else if r == nil || r.dueForRestart() {
				r = startRunner(e.env, l)
			}
			runners = append(runners, r)
		}
		e.setRunners(runners)
	}
}

// lastNotes returns the notes of a link's last round. A paused link keeps them, since a failover must still show them.
func (e *Engine) lastNotes(id metadata.LinkID) []Note {
	e.env.Lock()
	defer e.env.Unlock()
	for _, r := range e.runners {
		if r.link.ID == id {
			return r.notes
		}
	}
	return nil
}

// runnerOf returns the runner that has a link's present settings, or nil.
func (e *Engine) runnerOf(l *metadata.Link) *runner {
	e.env.Lock()
	defer e.env.Unlock()
	for _, r := range e.runners {
		if r.link.ID == l.ID && r.link.State == l.State && bytes.Equal(r.link.Spec, l.Spec) && bytes.Equal(r.link.Secret, l.Secret) {
			return r
		}
	}
	return nil
}

// setRunners stops all other runners.
func (e *Engine) setRunners(runners []*runner) {
	old := e.runners
	e.env.locked(func() { e.runners = runners })
	for _, r := range old {
		if !slices.Contains(runners, r) {
			r.stop()
		}
	}
}

func (e *Engine) handle(call linkwire.Call) (any, error) {
	switch call.Op {
	case linkwire.OpStatus:
		return withArgs(call, e.report)
	case linkwire.OpCheck:
		return withArgs(call, func(p Proposal) (*Plan, error) { return e.check(p, call.Secret) })
	case linkwire.OpVerify:
		return withArgs(call, e.verify)
	case linkwire.OpPromote:
		return withArgs(call, e.promote)
	}
	return nil, ErrUnsupported
}

func (env Env) locked(f func()) {
	env.Lock()
	defer env.Unlock()
	f()
}

func retriablef(format string, args ...any) error {
	return kclient.Transient(fmt.Errorf(format, args...))
}
