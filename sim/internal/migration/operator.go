package migration

import (
	"errors"
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/links"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage/record"
)

const linkName = "move"

// operator runs the code of the pawl link commands.
type operator struct {
	*migration
	source, dest client
	spec         link.Spec
	// firstStart is the source's log start offset in the consumed partition before the link.
	firstStart record.Offset
}

// mirrorUnderLoad creates the link, and returns while the load and the faults still last.
func (o *operator) mirrorUnderLoad() {
	o.source.Boot()
	o.dest.Boot()
	o.heal()
	o.load.prepare()
	o.retry(checkOperations, func() (err error) {
		o.firstStart, err = o.source.offset(consumed, kclient.Earliest)
		return err
	})
	firstEnd := o.load.written
	o.create()
	o.source.startFaults()
	o.dest.startFaults()
	if o.dest.Config.HasFaults() {
		o.engines.delayPercent = pick(o.rng, 0, 3, 10)
	}
	o.load.start()
	o.local.start()
	o.local.loops.add(o.migration, 500*time.Millisecond, func() { o.watcher.checkLag(firstEnd) })
	for until := o.process.Now().Add(cluster.Millis(o.run.Config.Link.LoadMillis)); o.process.Now() < until; {
		o.sleep(100*time.Millisecond, time.Second)
		switch o.rng.IntN(12) {
		case 0, 1:
			o.apply(linkwire.Pause)
			o.sleep(0, 1500*time.Millisecond)
			o.apply(linkwire.Resume)
		case 2:
			o.copyAgain(tableTopic)
		case 3, 4, 5, 6, 7:
			o.reassign(o.source)
			o.reassign(o.dest)
		}
	}
}

func (o *operator) create() {
	o.spec = link.Spec{
		Bootstrap: []string{"s1:9092"}, Replication: int16(o.dest.Config.Nodes),
		BytesPerSecond: pick[int64](o.rng, 0, 0, 0, 3000),
	}
	if o.dest.Objects != nil {
		o.spec.Settings = map[string]string{"remote.storage.enable": "true", "local.retention.ms": "100"}
	} else if o.oneIn(2) { // must not hide the tombstones that the source has purged
		o.spec.Settings = map[string]string{"delete.retention.ms": "600000"}
	}
	o.retry(links.CheckCommands, func() error {
		_, err := link.Create(o.dest.Client, link.Proposal{Name: linkName, Spec: o.spec, Secret: []byte("secret")})
		return err
	})
}

func (o *operator) heal() {
	o.engines.delayPercent = 0
	o.source.heal()
	o.dest.heal()
}

func (o *operator) apply(action linkwire.Action) {
	o.note(string(action))
	o.retry(links.CheckCommands, func() error { return link.Apply(o.dest.Client, linkwire.Change{Action: action, Name: linkName}) })
}

// resume resumes a paused link. A request to pause may take effect after its retry has been undone.
func (o *operator) resume() {
	if l, _ := o.dest.image().Link(linkName); l.State == metadata.LinkPaused {
		o.apply(linkwire.Resume)
	}
}

// reassign tries to move every partition. A new replica lacks the leader epochs and the records that are gone.
func (o *operator) reassign(c client) {
	if len(c.Machines) == 1 {
		return
	}
	for _, p := range c.partitions(allTopics...) {
		if _, err := c.send(kclient.AnyNode, kafka.ReassignRequest(p, o.rng.Perm(len(c.Machines))[:2], requestTimeout/2)); err != nil {
			return
		}
	}
}

func (o *operator) copyAgain(topic string) {
	o.note("mirror deleted")
	o.dest.deleteTopic(topic)
}

// catchUp stops the load and the faults. The destination must then become equal to the source, and say so.
func (o *operator) catchUp() {
	o.load.stop()
	o.heal()
	var status link.Status
	o.retry(links.CheckCatchesUp, func() error {
		o.resume()
		want := o.source.state(nil)
		difference := o.dest.state(nil).Within(links.CheckCatchesUp, want, want)
		all, err := link.Describe(o.dest.Client, linkName)
		if err != nil {
			return err
		}
		status = all[0]
		start, err := o.dest.offset(consumed, kclient.Earliest)
		if difference != nil || status.Lag() != 0 || start < o.firstStart {
			o.sleep(0, o.engines.tuning.SyncInterval)
			return fmt.Errorf("%v; log start %d, want %d; %s %+v", difference, start, o.firstStart, status.Error, status.Topics)
		}
		return errors.Join(err, o.checkLosses(status))
	})
	verified, err := link.Verify(o.dest.Client, linkName, nil)
	o.require(err == nil && verified.Pending == 0, links.CheckCommands, "verify fails: %+v: %v", verified, err)
	for _, d := range verified.Differences {
		isReal := o.watcher.mirror(history.Partition{Topic: d.Topic, Index: d.Partition}).VerifyLastValues() != nil
		o.require(isReal, links.CheckCommands, "verify reports a difference: %v at %d: %s", d.TopicPartition, d.Offset, d.Text)
	}
}

// checkLosses returns an error while a mirror lacks records that its status does not report. That is no violation yet,
// since the link raises the log start offset in the background.
func (o *operator) checkLosses(status link.Status) error {
	for _, t := range status.Topics {
		for _, s := range t.Partitions {
			p := history.Partition{Topic: t.Name, Index: s.Partition}
			start, err := o.dest.offset(p, kclient.Earliest)
			if err != nil {
				return err
			}
			reported := links.Losses{Offsets: s.LostOffsets, Below: record.Offset(s.LostBelow), Tombstones: s.MissedTombstones}
			if f := o.watcher.mirror(p).VerifyLosses(start, reported); f != nil {
				return f
			}
			if reported != (links.Losses{}) {
				o.note("loss reported in " + t.Name)
			}
		}
	}
	return nil
}
