package operator

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// ledger has every record that was acknowledged or read, by topic.
type ledger map[topicID]*account

type account struct {
	name            string
	owed            map[entry]bool  // false once the record may go
	inDamagedObject map[entry]bool  // possibly
	floors          map[int32]int64 // by partition, the offset below which records may go
	last            *topic          // its last observation, or nil
	expires         time.Time       // when it may leave the trash; zero unless it is there
	// anyNode means that one node's retention suffices to release its records, since no move need have brought it there.
	anyNode  bool
	offloads bool // its records may leave the disks, by its policy now or earlier, or for lack of space
	promised bool // a command has said how long the trash keeps it, and has named no exception
	restored bool // a restore has created it, and may still be filling it
}

func (l ledger) account(id topicID, name string) *account {
	if l[id] == nil {
		l[id] = &account{name: name, owed: map[entry]bool{}, floors: map[int32]int64{}}
	}
	return l[id]
}

func (l ledger) clone() ledger {
	c := ledger{}
	for id, a := range l {
		copied := *a
		copied.owed, copied.floors = maps.Clone(a.owed), maps.Clone(a.floors)
		c[id] = &copied
	}
	return c
}

// add owes a record, unless it has been released before.
func (a *account) add(e entry) {
	if _, known := a.owed[e]; !known {
		a.owed[e] = e.offset >= a.floors[e.partition]
	}
}

func (a *account) release(may func(entry) bool) {
	for e, owed := range a.owed {
		if owed && may(e) {
			a.owed[e] = false
		}
	}
}

func (a *account) releaseAll() { a.release(func(entry) bool { return true }) }

func (a *account) releaseBelow(partition int32, offset int64) {
	a.floors[partition] = max(a.floors[partition], offset)
	a.release(func(e entry) bool { return e.offset < a.floors[e.partition] })
}

// find returns how many owed records match, and the first of them.
func (a *account) find(matches func(entry) bool) (count int, first entry) {
	for e, owed := range a.owed {
		if owed && matches(e) {
			if count++; count == 1 || e.partition < first.partition || e.partition == first.partition && e.offset < first.offset {
				first = e
			}
		}
	}
	return count, first
}

// neverFullBytes is a retention.bytes that no sequence reaches.
const neverFullBytes = 1_000_000_000

// releaseByPolicy releases what a topic's settings let go. If the nodes describe different settings, it needs the word
// of all.
func (a *account) releaseByPolicy(t *topic) {
	type key struct {
		partition int32
		key       string
	}
	newest := map[key]int64{}
	note := func(e entry) { newest[key{e.partition, e.key}] = max(newest[key{e.partition, e.key}], e.offset) }
	for e := range a.owed {
		note(e)
	}
	for _, p := range t.partitions {
		for e := range p.records {
			note(e)
		}
	}
	a.release(func(e entry) bool {
		agreeing := 0
		for _, s := range t.settings {
			retention, limit := s.number("retention.ms"), s.number("retention.bytes")
			expired := retention >= 0 && e.millis+retention <= time.Now().UnixMilli() || limit >= 0 && limit < neverFullBytes
			if expired && strings.Contains(s["cleanup.policy"], "delete") ||
				(newest[key{e.partition, e.key}] > e.offset || strings.HasPrefix(e.key, deletedPrefix)) && strings.Contains(s["cleanup.policy"], "compact") {
				agreeing++
			}
		}
		return agreeing > 0 && (a.anyNode || agreeing == len(t.settings))
	})
}

// withDefaults returns t with the retention that it inherits in o. That applies in the trash too, where no request
// describes it.
func (t *topic) withDefaults(o *observation) *topic {
	if !t.inheritsRetention || len(t.settings) == 0 {
		return t
	}
	now := *t
	now.settings = nil
	for _, retention := range o.defaultRetentions {
		s := maps.Clone(t.settings[0])
		s["retention.ms"] = retention
		now.settings = append(now.settings, s)
	}
	return &now
}

// announcement is what the recent commands have requested for one topic, or said in their plans.
type announcement struct {
	deleted    bool // it may go to the trash
	final      bool // it may bypass or leave the trash
	unreadable bool
	compacted  bool // it may have been compacted between two observations
	policy     bool // its retention or cleanup policy may change
}

// announce releases the records that a job may delete by its arguments or its plan, and adds the rest to said.
func (a *account) announce(j *job, said *announcement) {
	named := hasWord(j.line, a.name)
	partitionOf := func(text string) int32 {
		n, _ := strconv.Atoi(text)
		return int32(n)
	}
	args := strings.Fields(j.line)
	switch {
	case j.is("topic delete") && named:
		said.deleted = true
	case j.is("topic undelete") && hasWord(j.line, "--replace") && (named || strings.HasPrefix(args[2], a.name+"@")):
		said.deleted = true
	case j.is("topic purge") && named, hasWord(j.line, "--give-up") && named:
		said.final = true
	case j.is("topic trim") && named && hasWord(j.line, "--all-partitions"):
		a.release(trimmedBy(j))
	case j.is("topic trim") && named:
		before, _ := strconv.ParseInt(j.flag("--before"), 10, 64)
		a.releaseBelow(partitionOf(j.flag("--partition")), before)
	case j.is("cluster elect") && hasWord(j.line, "--unclean") && (named || hasWord(j.line, "--all")):
		a.release(func(e entry) bool {
			hadLeader := a.last != nil && int(e.partition) < len(a.last.partitions) && a.last.partitions[e.partition].Leader >= 0
			return (!named || e.partition == partitionOf(args[3])) && (!hadLeader || j.flag("--replica") != "" || !a.expires.IsZero())
		})
	case j.is("recover skip") && named:
		var first, last int64
		fmt.Sscanf(args[4], "%d-%d", &first, &last)
		a.release(func(e entry) bool {
			return e.partition == partitionOf(args[3]) && e.offset >= first && e.offset <= last
		})
	case named && (strings.Contains(j.line, deleteOnDisable) || strings.Contains(j.output(), "deletes the uploaded records") && disablesTiering(j.command)) && a.last != nil && a.last.tiered():
		// The request gives up the records that are not on disk, and a local retention keeps adding to those.
		for _, p := range a.last.partitions {
			if a.releaseBelow(p.Partition, p.localStart); p.readErr != nil && p.localStart < 0 || a.offloads {
				a.release(func(e entry) bool { return e.partition == p.Partition })
			}
		}
	case !j.overlapped || !(j.is("topic config") && named || j.is("cluster config")):
	case strings.Contains(j.line, "retention"): // no observation may have seen the value
		a.releaseAll()
	case strings.Contains(j.line, "cleanup.policy=compact"):
		said.compacted = true
	}
	said.final = said.final || j.is("cluster config") && hasWord(j.line, trashSetting) && j.overlapped
	text := j.line + j.output()
	said.policy = said.policy || strings.Contains(text, "retention") || strings.Contains(text, "cleanup.policy") || named && j.request != nil
	for line := range strings.Lines(j.output()) {
		if !hasWord(line, a.name) {
			continue
		}
		a.promised = a.promised || strings.Contains(line, "undelete can undo for") && !strings.Contains(line, "short of space")
		said.unreadable = said.unreadable || strings.Contains(line, "unreadable")
		said.final = said.final || strings.Contains(line, "irreversible") && !j.is("topic trim")
		switch {
		case !j.is("cluster apply"): // only a plan can be declined, so only a plan releases records
		case strings.HasPrefix(line, "delete") || strings.HasPrefix(line, "remove"):
			said.deleted = true
		case strings.Contains(line, "DELETES RECORDS"):
			a.releaseAll()
		}
	}
}

// trimmedBy selects the records that the trim of a whole topic asks to delete.
func trimmedBy(j *job) func(entry) bool {
	before, ended := j.flag("--before"), time.Now()
	if isClosed(j.done) {
		ended = j.ended
	}
	if offset, err := strconv.ParseInt(before, 10, 64); err == nil {
		return func(e entry) bool { return e.offset < offset }
	}
	age := map[string]time.Duration{"end": 0, "7d": 7 * 24 * time.Hour}[before]
	return func(e entry) bool { return e.millis <= ended.Add(-age).UnixMilli() }
}

// disablesTiering also covers a command that relies on an earlier deleteOnDisable, and says what it deletes.
func disablesTiering(c command) bool {
	return strings.Contains(c.line, deleteOnDisable) || strings.Contains(c.line, "remote.storage.enable=false")
}

// checkRecords returns an error if o lacks a record that is owed. before is the last complete observation.
func (w *world) checkRecords(o, before *observation) error {
	for _, id := range slices.SortedFunc(maps.Keys(w.ledger), func(a, b topicID) int { return strings.Compare(w.ledger[a].name, w.ledger[b].name) }) {
		a := w.ledger[id]
		var said announcement
		for _, j := range w.jobs {
			a.announce(j, &said)
		}
		if t := o.topicByID(id); w.hasNodeRetention {
			hasOwn := t != nil && !slices.ContainsFunc(t.settings, func(s settings) bool { return s["retention.ms"] != t.setting("retention.ms") })
			a.anyNode = a.anyNode || a.last == nil || hasOwn || w.faulted || said.policy && said.unreadable
		}
		if a.last != nil {
			a.releaseByPolicy(a.last)
			if o.trashed(metadata.TopicID(id)) != nil {
				a.last = a.last.withDefaults(o)
				a.releaseByPolicy(a.last)
			}
		}
		if said.compacted {
			compacted := topic{settings: []settings{{"cleanup.policy": "compact"}}}
			if t := o.topicByID(id); t != nil {
				compacted.partitions = t.partitions
			}
			a.releaseByPolicy(&compacted)
		}
		var err error
		if t := o.topicByID(id); t != nil {
			err = w.checkTopic(a, t, o, said)
		} else {
			err = w.checkDeleted(a, metadata.TopicID(id), o, before, said)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *world) checkTopic(a *account, t *topic, o *observation, said announcement) error {
	followsSource := strings.HasPrefix(t.name, sourceTopic) || w.linkSource != nil && w.linkSource.stateOf(t.name) != ""
	if a.last != nil && a.expires.IsZero() && !w.faulted && !followsSource && !said.policy && len(a.last.settings) > 0 && len(t.settings) > 0 {
		for _, name := range []string{"retention.ms", "retention.bytes", "cleanup.policy"} {
			if was := a.last.setting(name); was != t.setting(name) {
				return fmt.Errorf("%s of %s has changed from %s to %s, although no command has said so", name, t.name, was, t.setting(name))
			}
		}
	}
	if j := w.soleJob(); j != nil && j.is("cluster apply") && !w.faulted && !followsSource && a.last != nil && a.expires.IsZero() && len(a.last.settings) > 0 && len(t.settings) > 0 {
		was, now := uint64(a.last.settings[0].number("retention.ms")), uint64(t.settings[0].number("retention.ms"))
		if now < was && len(a.last.settings) == len(t.settings) && strings.Contains(t.setting("cleanup.policy"), "delete") && !hasWord(j.output(), t.name) {
			return fmt.Errorf("apply has lowered retention.ms of %s, which its plan does not name", t.name)
		}
	}
	a.releaseByPolicy(t)
	if a.offloads || t.dropsLocalRecords() { // the damage may follow the read that precedes a deletion
		a.release(func(e entry) bool { return a.inDamagedObject[e] })
	}
	for _, p := range t.partitions {
		for e := range p.records {
			if strings.HasPrefix(e.value, abortedPrefix) {
				return fmt.Errorf("%v serves offset %d of a transaction that has not committed", p, e.offset)
			}
		}
	}
	if a.restored && o.health.affects(t.name) {
		return nil
	}
	lost := func(e entry) bool { return int(e.partition) >= len(t.partitions) || t.partitions[e.partition].lacks(e) }
	if count, e := a.find(lost); count > 0 {
		return fmt.Errorf("%s has lost %d records, the first in partition %d at offset %d", t.name, count, e.partition, e.offset)
	}
	// With a local retention, records become unreadable as they leave the disks and the caches.
	// So do those that a new replica may skip.
	skips := t.tiered() && t.setting("local.retention.ms") != "-2" && slices.ContainsFunc(w.history, func(c command) bool { return c.line == skipUploaded })
	if w.faulted || (w.storeAway || w.storeDamaged) && (a.offloads || t.dropsLocalRecords() || skips) || said.unreadable || a.last == nil || !a.expires.IsZero() {
		return nil
	}
	// While its leader lacks the store, a record in it is readable only as long as a cache has it.
	readable := func(t *topic, e entry) bool {
		if int(e.partition) >= len(t.partitions) {
			return false
		}
		p := t.partitions[e.partition]
		return !p.unread(e.offset) && !(e.offset < p.localStart && !w.site.hasStore(p.Leader))
	}
	if count, e := a.find(func(e entry) bool { return readable(a.last, e) && !readable(t, e) }); count > 0 {
		return fmt.Errorf("%d records of %s have become unreadable without a fault, the first in partition %d at offset %d: %v",
			count, t.name, e.partition, e.offset, t.partitions[e.partition].readErr)
	}
	return nil
}

// soleJob returns the only command since the last complete observation, or nil.
func (w *world) soleJob() *job {
	if len(w.jobs) != 1 || w.jobs[0].overlapped {
		return nil
	}
	return w.jobs[0]
}

func (w *world) checkDeleted(a *account, id metadata.TopicID, o, before *observation, said announcement) error {
	count, _ := a.find(func(entry) bool { return true })
	inTrash := o.trashed(id) != nil
	trashWasOn := slices.Contains(before.trashOn, true)
	switch {
	case count == 0:
	case a.expires.IsZero() && !said.deleted:
		return fmt.Errorf("topic %s has disappeared with %d records", a.name, count)
	case inTrash || said.final || o.health.reports("trash-evicted", a.name) && !a.promised:
	case a.expires.IsZero() && trashWasOn && !w.trashIsShort:
		return fmt.Errorf("topic %s was erased with %d records, although the trash was on", a.name, count)
	case time.Now().Before(a.expires):
		return fmt.Errorf("topic %s has left the trash early with %d records, and its deletion or health does not say so", a.name, count)
	}
	return nil
}

// trashed returns when a topic leaves the trash, or nil if it is not there.
func (o *observation) trashed(id metadata.TopicID) *time.Time {
	for _, t := range o.trash {
		if t.TrashName == metadata.TrashName(t.Topic, id) {
			return new(time.UnixMilli(t.ExpiresAt))
		}
	}
	return nil
}

// record updates the ledger from an observation that has passed the checks.
func (l ledger) record(o *observation) {
	for _, t := range o.userTopics() {
		a := l.account(t.id, t.name)
		a.name, a.last, a.expires = t.name, t, time.Time{}
		a.offloads = a.offloads || t.dropsLocalRecords() || o.topics[fillerTopic] != nil
		for _, p := range t.partitions {
			a.offloads = a.offloads || t.setting("local.retention.ms") != "-2" && slices.ContainsFunc(slices.Collect(maps.Keys(p.records)), isOld)
			for e := range p.records {
				a.add(e)
			}
		}
	}
	for id, a := range l {
		if expires := o.trashed(metadata.TopicID(id)); expires != nil {
			a.expires = *expires
		} else if o.topicByID(id) == nil {
			a.releaseAll()
		}
	}
}

func isOld(e entry) bool { return time.Since(time.UnixMilli(e.millis)) > time.Hour }

// checkAccess returns an error if a user's access to a topic has changed, and no recent command has named the user.
func (w *world) checkAccess(o, before *observation) error {
	if o.access == nil || before.access == nil {
		return nil
	}
	for _, user := range users {
		if slices.ContainsFunc(w.jobs, func(j *job) bool { return hasWord(j.line+" "+j.output(), user) }) {
			continue
		}
		for _, t := range o.userTopics() {
			if old := before.topics[t.name]; old != nil && old.id == t.id && o.access[user][t.name] != before.access[user][t.name] {
				return fmt.Errorf("the operations of %s on %s have changed from %#x to %#x", user, t.name, before.access[user][t.name], o.access[user][t.name])
			}
		}
	}
	return nil
}
