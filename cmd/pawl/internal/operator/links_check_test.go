package operator

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

// This file has the properties of a link:
//
//   - Green means whole: if the lag is 0 and no alert fires, a failover would lose no topic, record, offset or schema.
//   - Done means done: after a promotion, both sides agree.
//   - Whatever the source accepts after a promotion raises an alert, and blocks the link's deletion. Nothing else does.

// copyDelay is two rounds of the link, within which anything but records is copied.
const copyDelay = 11 * time.Second

// sourceState is an observation of the source.
type sourceState struct {
	*observation
	at       time.Time
	acked    int // how many of linkChecker.acks it includes
	offsets  map[groupPartition]int64
	subjects []string
}

type groupPartition struct {
	group string
	kclient.TopicPartition
}

type linkStatus struct {
	State  string
	Lag    int64
	Topics []struct{ Name, State string }
	Spec   struct {
		Skip          []string
		ExcludeGroups []string `json:"exclude_groups"`
	}
}

// promotion has states of the source from before and after the promotion of a topic.
type promotion struct {
	before, after *sourceState
	id            topicID // here
}

type linkChecker struct {
	states    []*sourceState
	acks      []ack
	status    linkStatus              // the last one
	mirroring map[string]*sourceState // by topic, the last state before which it was not promoted
	promoted  map[string]promotion
	late      error // what the source had accepted after a promotion, at the last check
}

func (c *linkChecker) newest() *sourceState { return c.states[len(c.states)-1] }

// rejectsAsMirror reports whether a write has failed because the topic is a mirror.
func rejectsAsMirror(p *partition) bool {
	return errors.Is(p.writeErr, kerr.PolicyViolation) && strings.Contains(p.writeErr.Error(), "mirror")
}

// refusesPromotion reports whether a promotion has named what it would lose, or what an earlier one has missed. Advice
// offers it only beside a failover.
func refusesPromotion(j *job) bool {
	text := j.errorText()
	return j.is("link promote") && (strings.HasPrefix(text, "nothing was promoted: ") || strings.HasPrefix(text, "topics that were promoted earlier may lack"))
}

// observeSource adds a state, and reports whether the source has responded.
func (w *world) observeSource() bool {
	s := w.linkSource
	acks, _ := s.writer.drain()
	s.acks = append(s.acks, acks...)
	state := &sourceState{observation: &observation{topics: map[string]*topic{}}, at: time.Now(), acked: len(s.acks), subjects: s.subjects}
	if len(s.serving()) == 0 || s.observeTopics(state.observation) != nil {
		return false
	}
	for _, t := range state.userTopics() {
		for _, p := range t.partitions {
			if p.read(s.client(), false); p.readErr != nil {
				return false
			}
		}
	}
	var err error
	if state.offsets, err = s.allOffsets(); err == nil {
		s.states = append(s.states, state)
	}
	return err == nil
}

func (s *site) allOffsets() (map[groupPartition]int64, error) {
	all := map[groupPartition]int64{}
	for _, name := range []string{group, batchGroup} {
		offsets, err := s.offsetsOf(name)
		if err != nil {
			return nil, err
		}
		for p, offset := range offsets {
			all[groupPartition{name, p}] = offset
		}
	}
	return all, nil
}

func (w *world) checkLink(o *observation) violation {
	s := w.linkSource
	if s == nil {
		return violation{}
	}
	for _, j := range w.jobs {
		if j.is("link promote") && j.status == cli.ExitOK && strings.Contains(j.stdout.String(), "problem: ") {
			w.fail(done, "pawl %s exits with 0, although it prints a problem", j.line)
		}
	}
	responds := w.observeSource()
	j := w.query(w.site, "link list --json --timeout 3s")
	if j.status != cli.ExitOK || len(s.states) == 0 {
		return violation{}
	}
	var links []linkStatus
	must(json.Unmarshal([]byte(j.stdout.String()), &links))
	if len(links) == 0 {
		unforced := func(j *job) bool { return j.is("link delete") && !hasWord(j.line, "--force") && !j.overlapped }
		if s.late != nil && slices.ContainsFunc(w.jobs, unforced) {
			w.fail(done, "the link was deleted, although %v", s.late)
		}
		s.status, s.mirroring, s.promoted, s.late = linkStatus{}, nil, nil, nil
		return violation{}
	}
	s.status = links[0]
	w.checkPromotions()
	alerts := slices.DeleteFunc(slices.Concat(o.health.Problems, o.health.Notices), func(p health.Problem) bool {
		return !strings.HasPrefix(string(p.Kind), "mirror-")
	})
	s.late = s.findLate(o, func(p promotion) *sourceState { return p.after })
	namesPromotion := func(p health.Problem) bool { return strings.Contains(p.Cause, "since the promotion") }
	switch {
	case !o.health.Healthy:
	case len(alerts) == 0 && s.late != nil && responds && s.status.State != "paused":
		return violation{green, fmt.Sprintf("no alert fires, although %v", s.late)}
	case slices.ContainsFunc(alerts, namesPromotion) && responds && !s.hasFailedOver() && s.findLate(nil, func(p promotion) *sourceState { return p.before }) == nil:
		return violation{green, "an alert fires, although the source has not changed since the promotion"}
	case len(alerts) == 0 && s.status.State == "active" && s.status.Lag == 0:
		i := slices.IndexFunc(s.states, func(state *sourceState) bool { return time.Since(state.at) < copyDelay })
		if i < 0 {
			i = len(s.states)
		}
		if i == 0 {
			break
		}
		if err := w.findLoss(o, s.states[i-1], func(name string) bool { return s.stateOf(name) == "" || s.stateOf(name) == "mirroring" }, true); err != nil {
			return violation{green, fmt.Sprintf("the lag is 0 and no alert fires, but %v", err)}
		}
	}
	return violation{}
}

// stateOf returns the state of a mirror, or "".
func (c *linkChecker) stateOf(name string) string {
	for _, t := range c.status.Topics {
		if t.Name == name {
			return t.State
		}
	}
	return ""
}

func (c *linkChecker) hasFailedOver() bool {
	return slices.ContainsFunc(c.status.Topics, func(t struct{ Name, State string }) bool { return t.State == "failed-over" })
}

// checkPromotions compares both sides for the topics that were promoted since the last check, by whatever command.
func (w *world) checkPromotions() {
	s := w.linkSource
	if s.promoted == nil {
		s.mirroring, s.promoted = map[string]*sourceState{}, map[string]promotion{}
	}
	var names []string
	var before *sourceState
	for _, t := range s.status.Topics {
		if _, known := s.promoted[t.Name]; t.State != "promoted" {
			s.mirroring[t.Name] = s.newest()
			delete(s.promoted, t.Name)
		} else if !known && s.mirroring[t.Name] != nil {
			names, before = append(names, t.Name), s.mirroring[t.Name]
		}
	}
	if len(names) == 0 || !w.observeSource() {
		return
	}
	o := w.observe(w.site, nil)
	if !o.complete || slices.ContainsFunc(names, func(name string) bool { return o.topics[name] == nil }) {
		return
	}
	for _, name := range names {
		s.promoted[name] = promotion{s.mirroring[name], s.newest(), o.topics[name].id}
	}
	if slices.ContainsFunc(w.jobs, func(j *job) bool { return !j.is("link") }) || time.Since(before.at) > patience {
		return // the topics may have changed here since
	}
	whole := s.status.State == "stopped" && !s.hasFailedOver()
	if err := w.findLoss(o, before, func(name string) bool { return slices.Contains(names, name) || whole && s.stateOf(name) == "" }, whole); err != nil {
		w.fail(done, "the promotion has succeeded, but %v", err)
	}
	if t := s.newest().topicByID(s.pendingID); t != nil && slices.Contains(names, t.name) && s.pendingSince.Before(before.at) &&
		time.Since(s.pendingSince) < time.Duration(s.writer.transactionMillis)*time.Millisecond {
		w.fail(done, "the promotion has succeeded, but %s has an offset of %s in an open transaction", batchGroup, t.name)
	}
	for _, c := range s.consumers {
		if since := c.steadySince.Load(); since > 0 && since < before.at.UnixMilli() && slices.Contains(names, c.topic) && s.readsSteadily(c, before) {
			w.fail(done, "the promotion has succeeded, but %s has been consuming %s on the source all along", batchGroup, c.topic)
		}
	}
}

// readsSteadily reports whether a consumer has yet to finish what the source had in a state.
func (s *source) readsSteadily(c *manualConsumer, before *sourceState) bool {
	t := before.topics[c.topic]
	return t != nil && s.newest().offsets[groupPartition{batchGroup, t.partitions[0].TopicPartition}] < t.partitions[0].end
}

// findLoss returns what o lacks of the selected topics in an earlier state of the source, unless the source has dropped it too.
func (w *world) findLoss(o *observation, earlier *sourceState, selects func(topic string) bool, withSchemas bool) error {
	s := w.linkSource
	now := s.newest()
	local, offsetsErr := w.site.allOffsets()
	for _, was := range earlier.userTopics() {
		is, mirror := now.topicByID(was.id), o.topics[was.name]
		switch {
		case is == nil || !selects(was.name) || s.stateOf(was.name) == "" && w.wasReleased(was.name):
			continue
		case mirror == nil || len(mirror.partitions) < len(was.partitions) || s.stateOf(was.name) == "":
			return fmt.Errorf("topic %s or some of its partitions are not mirrored", was.name)
		}
		if err := w.findLostRecords(earlier, is, mirror); err != nil {
			return err
		}
		for key := range earlier.offsets {
			if _, exists := now.offsets[key]; !exists || key.Topic != was.name || offsetsErr != nil || slices.Contains(s.status.Spec.ExcludeGroups, key.group) {
				continue
			}
			var values []int64
			for _, state := range s.states[slices.Index(s.states, earlier):] {
				values = append(values, state.offsets[key])
			}
			hasMoved := key.group == group && s.movedUntil != nil
			if offset, ok := local[key]; !ok || offset < slices.Min(values) || offset > slices.Max(values) && !hasMoved {
				return fmt.Errorf("group %s is at %d in %v, and at %d on the source", key.group, offset, key.TopicPartition, now.offsets[key])
			}
		}
	}
	if !withSchemas || slices.Contains(s.status.Spec.Skip, "schemas") {
		return nil
	}
	j := w.query(w.site, "schema list --deleted --timeout 3s")
	for _, subject := range earlier.subjects {
		if j.status == cli.ExitOK && !hasWord(j.stdout.String(), subject) {
			return fmt.Errorf("subject %s is missing", subject)
		}
	}
	return nil
}

// wasReleased reports whether the link has promoted or failed over a topic that was deleted since.
func (w *world) wasReleased(name string) bool {
	_, promoted := w.linkSource.promoted[name]
	return promoted || slices.ContainsFunc(w.history, func(c command) bool { return strings.HasPrefix(c.line, "link") && hasWord(c.line, name) })
}

func (w *world) findLostRecords(earlier *sourceState, original, mirror *topic) error {
	if slices.ContainsFunc(w.history, func(c command) bool { return strings.Contains(c.line, "recover ") }) { // announces its losses
		return nil
	}
	a := ledger{}.account(original.id, original.name)
	for _, r := range w.linkSource.acks[:earlier.acked] {
		if r.TopicID == original.id && !original.partitions[r.partition].lacks(r.entry) {
			a.add(r.entry)
		}
		if r.TopicID == original.id && r.value == "" && mirror.partitions[r.partition].hasLiveKey(r.entry) {
			return fmt.Errorf("%s has the key %s, which the source has deleted at offset %d", mirror.name, r.key, r.offset)
		}
	}
	// The mirror's present settings may delete records, and so may the source's compaction.
	a.releaseByPolicy(mirror)
	if original.name == sourceTable {
		a.releaseByPolicy(&topic{partitions: mirror.partitions, settings: []settings{{"cleanup.policy": "compact"}}})
	}
	count, e := a.find(func(e entry) bool {
		return int(e.partition) >= len(mirror.partitions) || mirror.partitions[e.partition].lacks(e)
	})
	return expect(count == 0, "%s lacks %d records, the first in partition %d at offset %d", mirror.name, count, e.partition, e.offset)
}

// hasLiveKey reports whether the partition lacks a tombstone, but has a value of its key.
func (p *partition) hasLiveKey(tombstone entry) bool {
	return p.lacks(tombstone) && slices.ContainsFunc(slices.Collect(maps.Keys(p.records)), func(e entry) bool { return e.key == tombstone.key })
}

// findLate returns what the source has accepted since a state of each promotion. With o, it omits the topics that are gone here.
func (s *source) findLate(o *observation, since func(promotion) *sourceState) error {
	now := s.newest()
	var last *sourceState
	for _, name := range slices.Sorted(maps.Keys(s.promoted)) {
		p := s.promoted[name]
		if o != nil && (o.topics[name] == nil || o.topics[name].id != p.id) {
			continue
		}
		then := since(p)
		if last == nil || then.at.After(last.at) {
			last = then
		}
		was, is := then.topics[name], now.topics[name]
		if was == nil || is == nil {
			continue
		}
		if was.id != is.id {
			return fmt.Errorf("topic %s was created again on the source after its promotion", name)
		}
		for i, p := range is.partitions {
			if i >= len(was.partitions) && p.end > 0 || i < len(was.partitions) && p.end > was.partitions[i].end {
				return fmt.Errorf("%v was written on the source after its promotion", p)
			}
			for _, g := range []string{group, batchGroup} {
				key := groupPartition{g, p.TopicPartition}
				old, had := then.offsets[key]
				if offset, has := now.offsets[key]; has && (!had || offset != old) && !slices.Contains(s.status.Spec.ExcludeGroups, g) {
					return fmt.Errorf("group %s has committed in %v on the source after its promotion", g, p)
				}
			}
		}
	}
	if last == nil || s.status.State != "stopped" || s.hasFailedOver() {
		return nil
	}
	for _, t := range now.userTopics() {
		if _, promoted := s.promoted[t.name]; last.topicByID(t.id) == nil && !promoted {
			return fmt.Errorf("topic %s was created on the source after the promotion", t.name)
		}
	}
	return expect(len(now.subjects) == len(last.subjects) || slices.Contains(s.status.Spec.Skip, "schemas"), "a schema was registered on the source after the promotion")
}
