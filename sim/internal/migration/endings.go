package migration

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/link"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/links"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// An ending takes a link under load and faults to its cutover.
type ending struct {
	name                       string
	uncleanSource, uncleanDest bool // the site has an unclean election
	play                       func(*operator)
}

// endings is indexed by swarm.Link.Ending, less one.
var endings = []ending{
	{name: "a planned promotion", play: promoteAsPlanned},
	{name: "a promotion under faults", play: promoteUnderFaults},
	{name: "a failover under load", play: func(o *operator) { o.failOver(o.drawScope()) }},
	{name: "the loss of the source", play: loseSource},
	{name: "a diverged source", uncleanSource: true, play: divergeSource},
	{name: "a re-created topic", play: recreateTopic},
	{name: "a truncated mirror", uncleanDest: true, play: truncateMirror},
}

var fragile = history.Partition{Topic: fragileTopic}

func promoteAsPlanned(o *operator) {
	o.catchUp()
	if o.oneIn(3) { // the groups lose their offsets with the mirror
		o.settle()
		o.local.hasMoved = false
		o.copyAgain(eventsTopic)
		o.catchUp()
	}
	o.promote()
}

func promoteUnderFaults(o *operator) {
	if o.oneIn(2) { // so that the promotion begins with a backlog
		o.apply(linkwire.Pause)
		o.sleep(0, 700*time.Millisecond)
	}
	o.load.stop()
	o.promote()
}

func loseSource(o *operator) {
	cluster.HoldDown(o.source.Machines...)
	if o.oneIn(2) {
		o.retry(links.CheckLag, func() error {
			all, err := link.Describe(o.dest.Client, linkName)
			if err == nil && all[0].Lag() != link.Unknown {
				return fmt.Errorf("the lag is %d without a source", all[0].Lag())
			}
			return err
		})
		_, err := link.Promote(o.dest.Client, linkName, nil, 0)
		o.require(err != nil, links.CheckPromotion, "the source is down")
	}
	o.failOver(nil)
}

func divergeSource(o *operator) {
	o.addFragileTopic()
	o.electUncleanly(o.source, o.beginDivergence)
	o.handleDivergence()
}

func recreateTopic(o *operator) {
	o.addFragileTopic()
	o.beginDivergence()
	o.source.deleteTopic(fragileTopic)
	o.source.createTopic(fragileTopic, nil)
	o.handleDivergence()
}

// truncateMirror loses committed records on the destination, which the link must copy again.
func truncateMirror(o *operator) {
	o.addFragileTopic()
	o.dest.heal()
	o.electUncleanly(o.dest, func() {})
	promoteAsPlanned(o)
}

// addFragileTopic ends the source's load and faults, and mirrors a new topic.
func (o *operator) addFragileTopic() {
	o.load.stop()
	o.source.heal()
	o.source.createTopic(fragileTopic, nil)
	o.mirrorOneBatch()
}

func (o *operator) mirrorOneBatch() {
	o.load.mustWrite(o.load.writer, fragile)
	o.await(links.CheckCatchesUp, "a new batch is mirrored", func() bool {
		o.resume()
		mirror := o.watcher.mirror(fragile)
		return len(mirror.Records) > 0 && len(mirror.Records) == len(mirror.Source)
	})
}

// electUncleanly makes a site lose a mirrored batch of the fragile topic.
func (o *operator) electUncleanly(c client, beforeLoss func()) {
	c.LossyTopics[fragileTopic] = true
	c.Check.AllowUncleanElection(fragile)
	c.Check.AllowSingleCopy(fragile)
	c.configure(fragileTopic, map[string]string{"min.insync.replicas": "1"})
	stale, complete := c.Machines[1], c.Machines[2]
	c.command(kafka.ReassignRequest(fragile, []int{complete.Index, stale.Index}, requestTimeout))
	o.await(checkOperations, "the topic leaves the voter", func() bool { return len(c.partition(fragile).Replicas) == 2 })
	cluster.HoldDown(stale)
	o.mirrorOneBatch()
	beforeLoss()
	cluster.HoldDown(complete)
	stale.ReleaseHold()
	o.await(checkOperations, "the stale replica leads", func() bool {
		c.command(kafka.ElectRequest(fragile, kafka.Unclean, requestTimeout/2), kerr.ElectionNotNeeded)
		return c.partition(fragile).Leader == stale.NodeID()
	})
	complete.ReleaseHold()
}

// beginDivergence may pause the link, so that the new history outgrows the mirror before an engine sees it.
func (o *operator) beginDivergence() {
	o.watcher.diverged = true
	if o.oneIn(2) {
		o.apply(linkwire.Pause)
	}
}

// handleDivergence requires that the mirror fails and blocks the promotion, and then follows either advice.
func (o *operator) handleDivergence() {
	for range o.rng.IntN(6) {
		o.load.mustWrite(o.load.writer, fragile)
	}
	o.await(links.CheckDivergence, "the mirror fails", func() bool {
		o.resume()
		_, err := link.Promote(o.dest.Client, linkName, nil, 0)
		o.require(err != nil, links.CheckDivergence, "a diverged mirror was promoted")
		return o.watcher.mirrors[fragileTopic].State == metadata.MirrorFailed
	})
	o.require(slices.Contains(o.dest.partitions(fragileTopic), fragile), links.CheckDivergence, "a failed mirror was deleted")
	if o.oneIn(2) {
		o.failOver(nil)
		return
	}
	o.copyAgain(fragileTopic)
	o.watcher.diverged = false
	o.promote()
}
