package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/client"
)

// The end of a group's life.

// readily is how long it is at most until people are told of a group what is true, or
// what they ask for is done.
const readily = settle

// farewell looks at a group that is at rest, with the eyes of those who administer it, and has
// its members leave. What they committed stays, for as long as that is promised.
func (w *World) farewell(session time.Duration) {
	for _, m := range w.members {
		m.Hush()
	}
	if !w.rests(healLimit, session) { // that takes longer than commits that are on their way
		return
	}
	members, offsets := map[string]client.Portrait{}, map[int32]int64{}
	for _, m := range w.members {
		if _, owned, _ := m.Has(); !m.Ended() {
			members[m.ID()] = client.Portrait{Has: owned, Says: m.Says()}
			for _, p := range owned {
				if at, ok := m.Committed(p); ok {
					offsets[p] = at
				}
			}
		}
	}
	expire := len(w.machines) > 1 && w.cfg.ExpiryMillis <= 1000
	retention, look := time.Duration(w.retentionMinutes())*time.Minute, time.Duration(w.cfg.ExpiryMillis)*time.Millisecond
	stable := state{"Stable", members, offsets, w.favourite()}
	if !w.told("of a group at rest", readily, stable) || !w.delete("with members", kerr.NonEmptyGroup.Code) {
		return
	}
	if expire && w.offered == 0 { // or else those who subscribe to the topic may leave first
		if w.pass(2*retention, 2*look); !w.told("of a group that has committed nothing for long", readily, stable) {
			return
		}
	}
	for _, m := range w.members {
		m.End()
	}
	w.count("everybody leaves a group")
	empty := state{"Empty", nil, offsets, ""}
	if len(offsets) > 0 && !w.told("of a group that everybody left", readily+3*session, empty) { // one without may be gone at any time
		return
	}
	gone := readily
	if expire {
		if w.pass(retention/2, 2*look); len(offsets) > 0 && !w.told("of a group that everybody left a while ago", readily, empty) {
			return
		}
		for by := []int64(nil); !slices.Equal(by, w.coordinators()) && !w.ended(); { // to a new one it is empty since it was loaded
			by = w.coordinators()
			w.repeat(readily+3*session, func(answer func(done bool)) {
				w.clusters[0].Inspect(memberGroup, topicName, w.grown(), w.catalogue, func(found client.Census, ok bool) {
					answer(ok && len(found.Members) == 0) // who did not say that it leaves is a member for a while
				})
			})
			w.pass(retention, 2*look)
		}
		gone += 3*session + 3*max(look, time.Second)
	} else if !w.delete("without members", 0) {
		return
	}
	w.told("of a group that nobody needs", gone, state{client.Dead, nil, nil, ""})
}

// pass lets the wall clocks go on by a time, and then all by another.
func (w *World) pass(wall, all time.Duration) {
	for _, m := range w.machines {
		w.clocks.step(m, wall.Milliseconds())
	}
	w.runUntil(clockSettles+all, func() bool { return false })
}

// state is what people are to be told of a group.
type state struct {
	name     string
	members  map[string]client.Portrait
	offsets  map[int32]int64 // committed; there may be more, unless the group is dead
	assignor string          // or empty, if anything will do
}

// favourite is the assignor that a group of KIP-848 uses: what most members ask for, or that
// of the configuration.
func (w *World) favourite() string {
	if w.cfg.MemberKind != consumerOnly {
		return ""
	}
	ranges := 0
	for _, m := range w.members {
		switch {
		case m.Ended():
		case m.Assignor() == "range":
			ranges++
		case m.Assignor() == "uniform":
			ranges--
		}
	}
	if ranges > 0 {
		return "range"
	}
	return "uniform"
}

// like says whether people are told what is true of a member.
func like(told, is client.Portrait) bool {
	return slices.Equal(told.Has, is.Has) && (told.Says == "" || told.Says == is.Says)
}

// wrong is what is not so in what was found.
func (s state) wrong(found client.Census) string {
	gone := s.name == client.Dead
	switch {
	case found.State != s.name:
		return fmt.Sprintf("it is %s, not %s", found.State, s.name)
	case found.Listed == gone || !gone && found.As != "" && found.As != s.name:
		return fmt.Sprintf("it is listed: %t, as %q, and is %s", found.Listed, found.As, s.name)
	case !maps.EqualFunc(found.Members, s.members, like):
		return fmt.Sprintf("its members are %v, not %v", found.Members, s.members)
	case found.Moving != "":
		return found.Moving
	case found.Assignor != "" && s.assignor != "" && found.Assignor != s.assignor:
		return fmt.Sprintf("its assignor is %s, not %s", found.Assignor, s.assignor)
	case gone && len(found.Offsets) > 0:
		return fmt.Sprintf("it has committed %v", found.Offsets)
	}
	for _, p := range slices.Sorted(maps.Keys(s.offsets)) {
		if at, ok := found.Offsets[p]; !ok || at != s.offsets[p] {
			return fmt.Sprintf("it has committed %v, not %v", found.Offsets, s.offsets)
		}
	}
	return ""
}

// told asks about the group until everything is as it should be, and reports whether that
// comes to pass.
func (w *World) told(what string, limit time.Duration, s state) bool {
	wrong := "nobody answers"
	if w.repeat(limit, func(answer func(done bool)) {
		w.clusters[0].Inspect(memberGroup, topicName, w.grown(), w.catalogue, func(found client.Census, ok bool) {
			if ok {
				wrong = s.wrong(found)
			}
			answer(ok && wrong == "")
		})
	}) {
		return true
	}
	if !w.ended() && !w.stranded() {
		w.check.Violate("people are told what is true of a group", "%s: %s", what, wrong)
	}
	return false
}

// delete has somebody delete the group, and reports whether that ends as it should.
func (w *World) delete(what string, want int16) bool {
	got, lost := int16(0), false
	if w.repeat(readily, func(answer func(done bool)) {
		w.clusters[0].DeleteGroup(memberGroup, func(code int16) {
			if lost && code == kerr.GroupIDNotFound.Code {
				code = 0 // it was done when nobody heard of it
			}
			got, lost = code, lost || code < 0
			answer(code == want)
		})
	}) {
		return true
	}
	if !w.ended() && !w.stranded() {
		w.check.Violate("a group can be deleted if nobody is in it", "%s: error %d, not %d", what, got, want)
	}
	return false
}

// repeat asks again and again until an answer is what was waited for, and reports whether that
// comes before the limit.
func (w *World) repeat(limit time.Duration, ask func(answer func(done bool))) bool {
	done, next := false, w.k.Now()
	return w.runUntil(limit, func() bool {
		if w.k.Now() >= next && !done {
			next = clock.Never
			ask(func(is bool) {
				done, next = is, w.k.Now().Add(50*time.Millisecond)
				w.k.At(next, bell{}, 0, 0)
			})
		}
		return done
	})
}
