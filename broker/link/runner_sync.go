package link

import (
	"bytes"
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// syncLoop copies everything but records while the broker is the Syncer.
func (r *runner) syncLoop() {
	var held *metadata.Link // has the epoch of the last round, unless one of its requests may still arrive
	var due clock.Instant
	for running := true; running; running = r.sleep(r.env.Tuning.Poll) {
		if Syncer(r.env.Image()) != r.env.Node {
			held, due = nil, 0
			r.env.locked(func() { r.notes, r.syncErr = nil, nil })
			continue
		}
		if r.env.Now() < due || !r.lockSync() {
			continue
		}
		var err error
		held, err = r.syncOnce(held)
		searching := len(r.memory.searches) > 0
		r.unlockSync()
		if err != nil && r.syncErr == nil && r.sleep(0) {
			r.env.Log.Warn("cannot copy the metadata of a link's source", slog.Any("err", err))
		}
		r.env.locked(func() { r.syncErr = err })
		wait := r.env.Tuning.SyncInterval
		if (kclient.Retriable(err) || searching) && r.link.State == metadata.LinkActive {
			wait /= 5
		}
		due = r.env.Now().Add(wait)
	}
}

// syncOnce returns the link in the epoch that the next round may use, or nil.
func (r *runner) syncOnce(held *metadata.Link) (_ *metadata.Link, err error) {
	stopped := r.link.State == metadata.LinkStopped
	if stopped && len(promotedTopics(r.env.Image(), r.link.ID)) == 0 {
		r.env.locked(func() { r.notes = nil })
		return nil, nil
	}
	if err := r.locate(nil); err != nil {
		return held, err
	}
	if stopped { // its epoch is final
		held = r.link
	} else if held == nil || linkwire.FenceFor(held).Check(r.env.Image()) != nil {
		if held, err = r.advanceEpoch(); err != nil {
			return nil, err
		}
	}
	source, dest := *r.source, r.fenced(linkwire.FenceFor(held))
	if stopped {
		dest.Transport = r.dest.Transport
	}
	source.Unreachable, dest.Unreachable = map[int32]error{}, map[int32]error{}
	notes, err := newSyncer(r.env, held, r.spec, &r.memory, &source, dest).round()
	if err == nil || len(notes) > 0 {
		r.env.locked(func() { r.notes = notes })
	}
	if kclient.Retriable(err) || len(dest.Unreachable) > 0 {
		held = nil
	}
	return held, err
}

// advanceEpoch fences all earlier requests of syncers, and returns the link once Env.Image has their effects.
func (s *session) advanceEpoch() (*metadata.Link, error) {
	changed, err := s.change(linkwire.Change{Action: linkwire.Advance})
	for ; err == nil; err = s.env.Sleep(time.Millisecond) {
		switch l, ok := s.env.Image().LinkByID(s.link.ID); {
		case !ok || l.Epoch > changed.Fence.Epoch || !bytes.Equal(l.Spec, s.link.Spec):
			return nil, retriablef("link %s has changed", s.link.Name)
		case l.Epoch == changed.Fence.Epoch:
			return l, nil
		}
	}
	return nil, err
}

// lockSync waits until no round or promotion is in progress. It reports false if the runner stops first.
func (r *runner) lockSync() (acquired bool) {
	for {
		r.env.locked(func() { acquired, r.syncing = !r.syncing, true })
		if acquired || !r.sleep(r.env.Tuning.Poll) {
			return acquired
		}
	}
}

func (r *runner) unlockSync() { r.env.locked(func() { r.syncing = false }) }
