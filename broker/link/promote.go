package link

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/storage/record"
)

// Promotion is the result of Promote. It has changed nothing if it has Blockers.
type Promotion struct {
	Topics   []string `json:"topics"` // those that are promoted
	Blockers []string `json:"blockers,omitempty"`
	// Permanent says that waiting does not remove the blockers.
	Permanent bool `json:"permanent,omitempty"`
	// Warnings name the records that the source had deleted before they were copied, or that have expired here first.
	Warnings []string `json:"warnings,omitempty"`
	Notes    []Note   `json:"notes,omitempty"` // what else was not copied
}

type promoteArgs struct {
	Link   string
	Topics []string
	DryRun bool
}

// ErrBlocked accompanies a Promotion with Blockers.
var ErrBlocked = errors.New("promotion could lose data")

// Promote makes mirrors writable once they have everything that the source has, and the source is no longer in use.
// If no topic is named, it takes all and stops the link. It begins no further attempt after the timeout.
func Promote(c *kclient.Client, name string, topics []string, timeout time.Duration) (Promotion, error) {
	return promoteWithin(c, promoteArgs{Link: name, Topics: topics}, timeout)
}

// CheckPromotion is Promote without its last step, so the mirrors stay read-only.
func CheckPromotion(c *kclient.Client, name string, topics []string, timeout time.Duration) (Promotion, error) {
	return promoteWithin(c, promoteArgs{Link: name, Topics: topics, DryRun: true}, timeout)
}

func promoteWithin(c *kclient.Client, args promoteArgs, timeout time.Duration) (Promotion, error) {
	began := c.Runtime.Now()
	for known := false; ; {
		var result Promotion
		var err error
		if !known {
			_, err = describeTopics(c, args.Link, args.Topics)
			known = err == nil
		}
		if known {
			err = callSyncer(c, linkwire.OpPromote, args, &result)
		}
		if err == nil && len(result.Blockers) == 0 {
			awaitBrokers(c)
			return result, nil
		}
		isFinal := result.Permanent || err != nil && !kclient.Retriable(err)
		if isFinal || c.Runtime.Now().Sub(began) >= timeout || c.Runtime.Sleep(100*time.Millisecond) != nil {
			return result, cmp.Or(err, ErrBlocked)
		}
	}
}

// promoter makes one attempt at a promotion. It relies on nothing that the fetchers have reported.
type promoter struct {
	session
	whole  bool
	dryRun bool
	topics []*metadata.Topic // those that are still read-only
	pairs  []*pair
	result Promotion
}

func (e *Engine) promote(args promoteArgs) (Promotion, error) {
	image := e.env.Image()
	l, ok := image.Link(args.Link)
	if !ok {
		return Promotion{}, kclient.Transient(noLink(args.Link))
	}
	p := &promoter{session: session{env: e.env, link: l}, whole: len(args.Topics) == 0, dryRun: args.DryRun}
	defer p.close()
	if err := p.choose(image, args.Topics); err != nil {
		return Promotion{}, err
	}
	var err error
	switch r := e.runnerOf(l); {
	case p.blocked():
		p.result.Permanent = true
	case l.State == metadata.LinkStopped || !p.whole && len(p.topics) == 0: // an earlier attempt has succeeded
		p.checkPromoted(r)
	case r == nil || Syncer(image) != e.env.Node:
		err = retriablef("node %d does not run link %s yet", e.env.Node, l.Name)
	case p.awaitSearches():
	default:
		if err = p.run(r); err == nil && !p.blocked() && !p.whole { // otherwise the last round has done that
			p.checkPromoted(r)
		}
	}
	if p.blocked() {
		p.result.Topics = nil
	}
	p.result.Blockers, p.result.Warnings = abridge(p.result.Blockers), abridge(p.result.Warnings)
	return p.result, err
}

func abridge(lines []string) []string {
	const maxLines = 50
	if len(lines) <= maxLines {
		return lines
	}
	return append(lines[:maxLines], fmt.Sprintf("and %d more", len(lines)-maxLines))
}

func (p *promoter) block(format string, args ...any) {
	p.result.Blockers = append(p.result.Blockers, advice.Sprintf(format, args...))
}

func (p *promoter) blocked() bool { return len(p.result.Blockers) > 0 }

const recopyAdvice = "keep the mirror as it is with pawl link failover --topic, or delete the topic here, which discards its records and copies what the source has now"

// choose finds the mirrors to promote, and the blockers that the metadata shows.
func (p *promoter) choose(image metadata.Image, names []string) error {
	for _, name := range names {
		if t, ok := image.Topic(name); !ok || t.Mirror == nil || t.Mirror.Link != p.link.ID {
			return retriablef("link %s does not mirror topic %q", p.link.Name, name)
		}
	}
	if p.link.State == metadata.LinkPaused {
		p.block("the link is paused; run `pawl link resume %s`", p.link.Name)
	}
	for t := range image.Mirrors(p.link.ID) {
		switch state := t.Mirror.State; {
		case !p.whole && !slices.Contains(names, t.Name):
		case state == metadata.MirrorFailed:
			p.block("topic %s has failed: %s; %s", t.Name, t.Mirror.Reason, recopyAdvice)
		case state == metadata.MirrorFailedOver:
			if !p.whole || p.link.State == metadata.LinkStopped {
				p.block("topic %s has already failed over", t.Name)
			} else {
				p.result.Notes = append(p.result.Notes, Note{Subject: "topic " + t.Name,
					Text: advice.Sprintf("has failed over, so it is not checked and may lack records of the source: see `pawl link verify %s`", p.link.Name)})
			}
		case state == metadata.MirrorPromoted:
			p.result.Topics = append(p.result.Topics, t.Name)
		default:
			p.result.Topics, p.topics = append(p.result.Topics, t.Name), append(p.topics, t)
			for partition := range image.Partitions(t.ID) {
				pair := newPair(t, partition)
				pair.loadCheckpoint(image)
				p.pairs = append(p.pairs, pair)
			}
		}
	}
	p.checkCheckpoints()
	return nil
}

func (p *promoter) checkCheckpoints() {
	p.result.Warnings = nil
	for _, pair := range p.pairs {
		switch cp, name := pair.checkpoint, pair.mirror.TopicPartition; {
		case cp.Failure != "":
			p.block("partition %v: %s; %s", name, cp.Failure, recopyAdvice)
		case cp.MissedTombstones:
			p.block("partition %v may have keys whose tombstones the source removed before they were copied; %s; "+
				"before a new copy, raise delete.retention.ms on the source above the time that it takes", name, recopyAdvice)
		case cp.Lost > 0:
			p.result.Warnings = append(p.result.Warnings,
				fmt.Sprintf("partition %v lacks %d offsets below %d, which the source deleted before they were copied", name, cp.Lost, cp.SkipTo))
		}
	}
}

// awaitSearches adds a blocker for each partition that the periodic rounds are still searching for deleted keys.
func (p *promoter) awaitSearches() (blocked bool) {
	for _, pair := range where(p.pairs, func(pair *pair) bool { return pair.checkpoint.awaitsSearch() }) {
		p.block("partition %v %s; wait for that with a longer --timeout", pair.mirror.TopicPartition, AwaitsComparisonText)
	}
	return p.blocked()
}

// checkPromoted notes what the source has accepted since the earlier promotion of any of the chosen topics. The source may be
// gone by now, and then the last round's findings count.
func (p *promoter) checkPromoted(r *runner) {
	if len(p.result.Topics) == len(p.topics) {
		return
	}
	s := &session{env: p.env, link: p.link}
	defer s.close()
	err := s.open()
	if err == nil {
		err = s.probeSource()
	}
	if err == nil {
		round := newSyncer(p.env, p.link, s.spec, &syncMemory{}, s.source, s.dest)
		if round.mode = dryRun; !p.whole {
			round.only = map[string]bool{}
			for _, name := range p.result.Topics {
				round.only[name] = !slices.ContainsFunc(p.topics, func(t *metadata.Topic) bool { return t.Name == name })
			}
		}
		if err = round.begin(); err == nil {
			err = round.watchPromoted()
		}
		p.result.Notes = append(p.result.Notes, where(round.plan.Notes, func(n Note) bool { return n.Late })...)
	}
	if err != nil {
		p.result.Notes = append(p.result.Notes, Note{Subject: "link " + p.link.Name, Text: "the source was not checked again: " + errorText(err)})
		if r != nil {
			p.env.locked(func() {
				p.result.Notes = append(p.result.Notes, where(r.notes, func(n Note) bool { return n.Late })...)
			})
		}
	}
	p.result.Notes = mergeNotes(p.result.Notes)
}

func (p *promoter) run(r *runner) error {
	if err := p.open(); err != nil {
		return err
	}
	if err := p.probeSource(); err != nil {
		return err
	}
	if err := p.locate(p.pairs); err != nil {
		return err
	}
	p.onSource().logEnds(p.pairs, func(pair *pair, end record.Offset) { pair.sourceEnd = end })
	if err := p.env.Sleep(p.env.Tuning.Quiet); err != nil {
		return err
	}
	if p.checkEnds(); p.blocked() {
		return nil
	}
	if !r.lockSync() {
		return retriablef("link %s has changed", p.link.Name)
	}
	defer r.unlockSync()
	l, err := p.advanceEpoch() // the image now has the checkpoints of all copied records too
	if err != nil {
		return err
	}
	p.checkHistory(p.pairs)
	change := linkwire.Change{Action: linkwire.Promote, Fence: linkwire.FenceFor(l), Whole: p.whole}
	round := newSyncer(p.env, l, p.spec, &r.memory, p.source, p.fenced(change.Fence))
	notes, err := round.final(p.topics, p.whole)
	p.result.Permanent = round.access.lacksAuthorizer
	for _, n := range notes {
		if n.Blocking && !n.Late { // an earlier promotion cannot be undone
			p.block("%v", n)
		} else {
			p.result.Notes = append(p.result.Notes, n)
		}
	}
	if err != nil && !p.blocked() {
		return err
	}
	p.checkCheckpoints()
	p.awaitSearches()
	for _, pair := range healthy(p.pairs) {
		if pair.start < pair.checkpoint.First {
			pair.fail(errors.New("the mirror does not have its log start offset yet"))
		}
		if skipTo := pair.checkpoint.SkipTo; pair.sourceStart < skipTo {
			pair.fail(fmt.Errorf("the source has records below offset %d again, which it had deleted; %s", skipTo, recopyAdvice))
		}
		if pair.start < pair.sourceStart {
			p.result.Notes = append(p.result.Notes, Note{Subject: fmt.Sprint("partition ", pair.mirror.TopicPartition),
				Text: "still has offsets that the source has deleted: to delete them here too, use pawl topic trim after the promotion"})
		}
	}
	p.checkStarts(p.pairs, func(pair *pair, lost bool) {
		if text := fmt.Sprintf("partition %v %s", pair.mirror.TopicPartition, pair.describeStarts()); lost {
			p.block("%s%s; %s", text, wouldKeep, recopyAdvice)
		} else {
			p.result.Warnings = append(p.result.Warnings, text+", because of the mirror's retention")
		}
	})
	p.noteRecentWrites()
	if !p.blocked() && !p.dryRun && len(healthy(p.pairs)) == len(p.pairs) {
		for _, pair := range p.pairs {
			pair.checkpoint.Final = &finalState{pair.sourceEnd, newOffsetFilter(round.groups.positions[pair.mirror.TopicPartition])}
		}
		p.saveCheckpoints(p.pairs)
	}
	if p.checkEnds(); p.blocked() || p.dryRun {
		return nil
	}
	for _, t := range p.topics {
		change.Topics = append(change.Topics, linkwire.Topic{ID: t.ID, Partitions: t.Partitions})
	}
	_, err = Change(p.dest, int32(p.env.Node), change)
	return err
}

// noteRecentWrites names the partitions whose producers may only be idle.
func (p *promoter) noteRecentWrites() {
	const recentMinutes = 10
	var routes []kclient.Route
	for _, pair := range p.pairs {
		routes = append(routes, pair.mirror.Route)
	}
	listed, _ := p.dest.ListOffsets(routes, kclient.OffsetQuery{Timestamp: max(int64(p.env.Wall())-recentMinutes*60_000, 0)}) // -1 after an error
	for i, o := range listed {
		if o.Offset >= 0 {
			p.result.Notes = append(p.result.Notes, Note{Subject: fmt.Sprint("partition ", routes[i].TopicPartition),
				Text: fmt.Sprintf("was written in the last %d minutes: make sure that its producers have stopped, and are not just idle", recentMinutes)})
		}
	}
	p.result.Notes = mergeNotes(p.result.Notes)
}

// checkEnds adds a blocker for each partition that has failed, has grown since the last reading, or is incomplete.
func (p *promoter) checkEnds() {
	var before []pair
	for _, pair := range p.pairs {
		before = append(before, *pair)
	}
	_ = p.locate(p.pairs) // each pair has the error too
	p.loadEnds(p.pairs)
	for i, pair := range p.pairs {
		switch name := pair.mirror.TopicPartition; {
		case pair.err != nil:
			p.block("partition %v: %v", name, pair.err)
		case pair.source != before[i].source:
			p.block("partition %v has changed its leader on the source", name)
		case pair.sourceEnd != before[i].sourceEnd:
			p.block("partition %v is still being written on the source: its end moved from %d to %d", name, before[i].sourceEnd, pair.sourceEnd)
		case pair.sourceStable < pair.sourceEnd:
			p.block("partition %v has %s on the source, from offset %d", name, p.describeUnstable(pair, len(p.result.Blockers)), pair.sourceStable)
		case pair.end != pair.sourceEnd:
			p.block("partition %v is copied up to offset %d, and the source ends at %d", name, pair.end, pair.sourceEnd)
		}
	}
}
