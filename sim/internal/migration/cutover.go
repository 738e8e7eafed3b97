package migration

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/internal/link"
	"github.com/pawlbroker/pawl/internal/link/linkwire"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/links"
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
	if writer := o.load.transactional; o.oneIn(3) {
		o.note("promotion during a transaction")
		o.resume()
		o.load.mustWrite(writer, consumed)
		_, err := link.Promote(o.dest.Client, linkName, topics, 500*time.Millisecond)
		// A delayed InitProducerId may have aborted the transaction, which then cannot commit.
		committed := writer.endTransaction(true) == nil
		o.require(err != nil || !committed, links.CheckPromotion, "a transaction was open")
		o.retry(checkOperations, writer.init)
	}
	before := o.source.state(topics)
	o.retry(links.CheckCommands, func() error {
		o.resume()
		result, err := link.Promote(o.dest.Client, linkName, topics, 0)
		if slices.ContainsFunc(result.Blockers, func(b string) bool { return strings.Contains(b, "raise delete.retention.ms") }) {
			o.source.configure(tableTopic, map[string]string{"delete.retention.ms": "60000"})
			o.copyAgain(tableTopic)
		}
		if err != nil {
			return fmt.Errorf("%w: %q", err, result.Blockers)
		}
		return nil
	})
	o.note("promoted")
	// A request that a client of the source has given up may still have taken effect meanwhile.
	state := o.dest.state(topics)
	o.report(state.Within(links.CheckPromotion, before, o.source.state(topics)))
	if table := (history.Partition{Topic: tableTopic}); topics == nil && !o.dest.Ended() {
		mirror := o.watcher.mirror(table)
		mirror.Source = mirror.Source[:state["the end of "+table.String()]]
		o.report(mirror.VerifyLastValues())
	}
	o.load.start()
	o.settle()
	o.checkFinal(topics, state)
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
			return ignoring(link.Apply(o.dest.Client, linkwire.Change{Action: linkwire.Delete, Name: linkName}), kerr.ResourceNotFound)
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
