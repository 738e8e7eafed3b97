package controller

import (
	"bytes"
	"errors"
	"testing"

	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestNewLinkEpochDoesNotRepeatTheCredentials(t *testing.T) {
	l := &metadata.Link{ID: 1, Name: "l", Epoch: 1, State: metadata.LinkActive, Secret: []byte("password")}
	log := []metadata.Record{l}
	for i, action := range []linkwire.Action{linkwire.Advance, linkwire.Pause, linkwire.Resume, linkwire.Failover, linkwire.Delete} {
		image, _, err := metadata.Restore(metadata.Image{}, 0, log)
		if got, _ := image.Link("l"); err != nil || got.Epoch != int64(1+i) || !bytes.Equal(got.Secret, l.Secret) {
			t.Fatalf("before %s: %v, %v", action, got, err)
		}
		lc := &linkChange{sequence: new(Controller).newSequence(image), req: &linkwire.Change{Action: action, Name: "l", Fence: linkwire.FenceFor(l), Whole: true}}
		if err := lc.decide(nil); err != nil || bytes.Contains(metadata.Encode(lc.records), l.Secret) {
			t.Errorf("%s writes %v: %v", action, lc.records, err)
		}
		log = append(log, lc.records...)
	}
}

func TestAnUpdateDoesNotUndoAnotherUnseen(t *testing.T) {
	const first, stored = `{}`, `{"rate":1}`
	image, _, err := metadata.Restore(metadata.Image{}, 0, []metadata.Record{
		&metadata.Link{ID: 1, Name: "l", Epoch: 1, State: metadata.LinkActive, Spec: []byte(stored)},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		from, to string
		rejected bool
	}{{stored, `{"rate":2}`, false}, {first, `{"rate":2}`, true}, {first, stored, false}} {
		req := &linkwire.Change{Action: linkwire.Update, Name: "l", Spec: []byte(c.to), Replaces: linkwire.SpecVersion([]byte(c.from))}
		lc := &linkChange{sequence: new(Controller).newSequence(image), req: req}
		if err := lc.decide(nil); (err != nil) != c.rejected {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestLinkWithAReadOnlyMirrorIsNotDeleted(t *testing.T) {
	l, topic := &metadata.Link{ID: 1, Name: "l", Epoch: 1, State: metadata.LinkActive}, metadata.TopicID{1}
	image := applied(metadata.Image{}, l, &metadata.AddTopic{ID: topic, Name: "t"}, &metadata.Mirror{Topic: topic, Link: 1, State: metadata.MirrorActive})
	lc := &linkChange{sequence: new(Controller).newSequence(image), req: &linkwire.Change{Action: linkwire.Delete, Name: "l"}}
	if err := lc.decide(nil); !errors.Is(err, metadata.ErrPolicyViolation) {
		t.Errorf("got %v, want a policy violation", err)
	}
}
