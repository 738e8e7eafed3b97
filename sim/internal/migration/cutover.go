package migration

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/link"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/links"
	"github.com/pawlbroker/pawl/sim/internal/driver"
	"github.com/pawlbroker/pawl/storage/record"
)

// drawScope returns the topics of a cutover by topic, or nil for the whole link.
func (o *operator) drawScope() []string {
	if len(o.dest.partitions(eventsTopic)) > 0 && o.oneIn(3) {
		return []string{eventsTopic}
	}
	return nil
}

// promote needs a source whose load has stopped.
func (o *operator) promote() {
	topics := o.drawScope()
	withProducer := o.oneIn(3)
	if writer := o.load.transactional; !withProducer && o.oneIn(2) {
		o.note("promotion during a transaction")
		o.resume()
		o.load.mustWrite(writer, consumed)
		_, err := link.Promote(o.dest.Client, linkName, topics, 500*time.Millisecond)
		// A delayed InitProducerId may have aborted the transaction, which then cannot commit.
		committed := writer.endTransaction(true) == nil
		o.require(err != nil || !committed, links.CheckPromotion, "a transaction was open")
		o.retry(checkOperations, writer.init)
	}
	o.load.registerSchema() // too late for most periodic rounds
	before := o.source.state(topics)
	if withProducer {
		o.excludeMovedGroup()
		end := "the end of " + consumed.String()
		before[end] = max(before[end], int64(o.promoteWhileProducing(topics)))
	}
	o.retry(links.CheckCommands, func() error {
		o.resume()
		result, err := link.Promote(o.dest.Client, linkName, topics, 0)
		if slices.ContainsFunc(result.Blockers, func(b string) bool { return strings.Contains(b, "raise delete.retention.ms") }) {
			o.source.configure(tableTopic, map[string]string{"delete.retention.ms": "60000"})
			o.copyAgain(tableTopic)
		}
		if slices.ContainsFunc(result.Blockers, func(b string) bool { return strings.Contains(b, "--exclude-group "+movedGroup) }) {
			o.excludeMovedGroup()
		}
		if err != nil {
			return fmt.Errorf("%w: %q", err, result.Blockers)
		}
		return nil
	})
	o.note("promoted")
	if withProducer { // a copy of its last records may be appended but not committed yet
		o.settle()
	}
	// A request that a client of the source has given up may still have taken effect meanwhile.
	state := o.dest.state(topics)
	o.report(state.Within(links.CheckPromotion, before, o.source.state(topics)))
	if table := (history.Partition{Topic: tableTopic}); topics == nil && !o.dest.Ended() {
		mirror := o.watcher.mirror(table)
		mirror.Source = mirror.Source[:state["the end of "+table.String()]]
		o.report(mirror.VerifyLastValues())
	}
	o.checkLate(topics, before, state)
	o.load.start()
	o.settle()
	o.checkFinal(topics, state)
}

// checkLate checks what the link says about its source after a promotion, before and after a further write. The source
// had the state before ahead of the promotion, and the destination has the state promoted.
func (o *operator) checkLate(topics []string, before, promoted links.State) {
	var late []link.Note
	read := func() error {
		all, err := link.Describe(o.dest.Client, linkName)
		if err == nil {
			late, err = link.CheckSource(o.dest.Client, all[0])
		}
		return err
	}
	// A promotion by topic does not wait for another mirror to be created again, and the link rightly reports that one.
	if topics != nil && len(o.source.partitions(fragileTopic)) > 0 {
		o.await(links.CheckCommands, "the deleted mirror is created again", func() bool { return len(o.dest.partitions(fragileTopic)) > 0 })
	}
	o.retry(links.CheckCommands, read)
	isUnchanged := o.source.state(topics).Within(links.CheckLate, before, before) == nil
	// The states lack movedGroup.
	late = slices.DeleteFunc(late, func(n link.Note) bool { return n.Subject == "group "+movedGroup })
	o.require(len(late) == 0 || !isUnchanged, links.CheckLate, "the source is unchanged, but the link says: %v", late)
	o.load.mustWrite(o.load.writer, consumed)
	o.retry(links.CheckLate, func() error {
		err := read()
		if err == nil && !slices.ContainsFunc(late, func(n link.Note) bool { return n.Subject == "partition "+consumed.Topic+"-0" }) {
			return fmt.Errorf("the source has records from offset %d on, but the link says: %v", promoted["the end of "+consumed.String()], late)
		}
		return err
	})
}

// excludeMovedGroup follows the advice for a group that has committed on the destination.
func (o *operator) excludeMovedGroup() {
	o.spec.ExcludeGroups = []string{movedGroup}
	o.retry(links.CheckCommands, func() error {
		if l, _ := o.dest.image().Link(linkName); l.State == metadata.LinkStopped { // by an attempt whose response was lost
			return nil
		}
		return link.Apply(o.dest.Client, linkwire.Change{Action: linkwire.Update, Name: linkName, Spec: o.spec.Encode()})
	})
}

// promoteWhileProducing attempts promotions while a producer writes to the consumed partition, until one may have taken
// effect. It returns the end of the records that were acknowledged before the last attempt.
func (o *operator) promoteWhileProducing(topics []string) (acknowledged record.Offset) {
	o.resume()
	maxPause := pick[time.Duration](o.rng, 1, 5, 20) * o.engines.tuning.Quiet
	o.load.loops.add(o.migration, maxPause, func() { _ = o.load.write(o.load.writer, consumed) })
	err := link.ErrBlocked
	for until := o.process.Now().Add(time.Second); errors.Is(err, link.ErrBlocked) && o.process.Now() < until; {
		o.sleep(0, 150*time.Millisecond)
		acknowledged = o.load.written
		_, err = link.Promote(o.dest.Client, linkName, topics, 0)
	}
	o.note(fmt.Sprint("promoted despite a producer: ", err == nil))
	o.load.loops.stop(o.migration)
	return acknowledged
}

// failOver leaves the source's load as it is.
func (o *operator) failOver(topics []string) {
	if o.oneIn(2) { // leaves requests that would succeed but for the failover
		o.engines.delayPercent = 70
		o.sleep(0, o.engines.tuning.SyncInterval)
	}
	o.retry(links.CheckCommands, func() error {
		_, err := link.Failover(o.dest.Client, linkName, topics)
		return err
	})
	o.note("failed over")
	o.settle()
	o.checkFinal(topics, o.dest.state(topics))
}

// settle stops the destination's clients, and waits until its nodes have the same metadata and have committed all appends.
func (o *operator) settle() {
	o.engines.delayPercent = 0
	o.local.loops.stop(o.migration)
	o.dest.heal()
}

// checkFinal checks that nothing makes the link change the topics of a cutover any more, and that clients can write to them.
func (o *operator) checkFinal(topics []string, state links.State) {
	_ = link.Apply(o.dest.Client, linkwire.Change{Action: linkwire.Resume, Name: linkName}) // a stopped link must stay so
	if topics == nil && o.oneIn(3) {
		o.retry(links.CheckCommands, func() error {
			return driver.Ignore(link.Apply(o.dest.Client, linkwire.Change{Action: linkwire.Delete, Name: linkName}), kerr.ResourceNotFound)
		})
	}
	for _, send := range o.engines.delayed {
		send()
	}
	if o.oneIn(3) {
		pick(o.rng, o.dest.Machines...).PowerOff()
	}
	o.sleep(o.engines.tuning.SyncInterval/2, o.engines.tuning.SyncInterval)
	o.report(o.dest.state(topics).Within(links.CheckFinal, state, state))
	if topics == nil {
		topics = allTopics
	}
	for _, p := range o.dest.partitions(topics...) {
		o.retry(links.CheckLocal, func() error { return o.local.write(p) })
	}
	o.retry(checkOperations, o.local.checkOffsets)
}
