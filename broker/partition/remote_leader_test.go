package partition

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/internal/testutil/statetest"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// recordEpochs returns the leader epoch of each of a node's records.
func (n *forkNode) recordEpochs() (epochs []record.LeaderEpoch) {
	r := &n.partition().Replica
	for offset := range r.LogEnd() {
		epochs = append(epochs, r.EpochOf(offset))
	}
	return epochs
}

// remoteLogOf divides records with the given leader epochs into objects.
func remoteLogOf(c *statetest.Case, epochs []record.LeaderEpoch) *metadata.RemoteLog {
	remote := &metadata.RemoteLog{Topic: clusterTopic.ID, Version: 1}
	for end := record.Offset(len(epochs)); remote.End() < end; {
		base := remote.End()
		next := min(end, base+statetest.Between[record.Offset](c, 1, 6))
		remote.Objects = append(remote.Objects, remotelog.Object{
			ID: remotelog.ID{Base: base, Next: next, Nonce: 1}, Bytes: 1, IndexBytes: 1, FirstEpoch: epochs[base], LastEpoch: epochs[next-1],
		})
	}
	return remote
}

// A replica wins an unclean election after another leader has uploaded its own log.
func TestGeneratedLeadersThatLackUploadedRecords(t *testing.T) {
	statetest.Check(t, 3, func(c *statetest.Case) {
		f := newForks(c, false, "delete")
		for range 1 + c.IntN(4) {
			f.writeSome()
			f.catchUp(statetest.Pick(c, f.nodes...))
			f.elect(statetest.Pick(c, f.nodes...))
		}
		f.write(0)
		n := statetest.Pick(c, f.nodes...)
		if n != f.leader && c.OneIn(2) {
			if f.exchange(n); !n.partition().Truncating {
				n.run()
			}
		}
		truncations := slices.Clone(n.out.Jobs) // they fail after the election
		uploaded, own := f.leader.recordEpochs(), n.recordEpochs()
		remote := remoteLogOf(c, uploaded)
		if i := c.IntN(4 * len(remote.Objects)); i < len(remote.Objects)-1 { // an operator has skipped its records
			remote.Objects[i].LastEpoch = record.NoEpoch
		}
		var common, wholeObjects record.Offset
		for int(common) < min(len(uploaded), len(own)) && uploaded[common] == own[common] {
			common++
			if slices.ContainsFunc(remote.Objects, func(o remotelog.Object) bool { return o.Next == common && o.LastEpoch != record.NoEpoch }) {
				wholeObjects = common
			}
		}

		state, byOperator := f.state, c.OneIn(2)
		state.LeaderEpoch++
		state.Epoch++
		state.Leader, state.ISR, state.UncleanEpoch = n.id, []metadata.NodeID{n.id}, state.LeaderEpoch
		image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
			&metadata.SetFeatureLevel{Level: metadata.NewestLevel}, &metadata.AddTopic{ID: state.Topic, Name: "t"}, &state, remote,
		})
		n.must(err)
		config := &n.partition().Topic.Config
		config.UncleanLeaderAllowed, config.Tiering.Enabled = !byOperator, !c.OneIn(4)
		overrules := byOperator && config.Tiering.Enabled
		mayAdopt := config.Tiering.Enabled && c.OneIn(3) // a node that has yet to see its store holds its leaders
		if mayAdopt {
			settings, err := metadata.NewBrokerConfig(configs("remote.log.storage.system.enable=true", "pawl.remote.url=s3://bucket"))
			n.must(err)
			n.table.SetBrokerConfig(settings, n.at)
		}
		n.table.SetImage(image)
		n.table.Assign(Assignment{Topic: n.topic, Partition: &state, MinISR: 1}, nil, n.at, &n.out)
		for _, j := range truncations {
			n.table.Done(job.Result{Job: j, Err: storage.ErrNoSpace}, n.at, &n.out)
		}

		r := &n.partition().Replica
		continues, forked := common == remote.End(), common < min(r.LogEnd(), remote.End())
		c.Reached("failed truncation", len(truncations) > 0 && !overrules)
		c.Reached("forked leader", forked && !overrules)
		c.Reached("short log with whole objects", !continues && !forked && wholeObjects > 0)
		c.Reached("fork that an operator chose", forked && overrules)
		c.Reached("forked leader that is held", forked && mayAdopt && !overrules)
		c.Require(r.IsActiveLeader() == (continues && !mayAdopt), "the leader is active: %t, with %d of %d uploaded records", r.IsActiveLeader(), common, remote.End())
		if continues || overrules {
			c.Require(r.HighWatermark() == r.LogEnd(), "the high watermark %d is below the log end offset %d", r.HighWatermark(), r.LogEnd())
			return
		}
		c.Require(r.HighWatermark() <= common, "the high watermark %d is beyond the fork at %d", r.HighWatermark(), common)
		// A rescue uploads only committed records.
		c.Require(r.HighWatermark() >= wholeObjects, "the high watermark %d hides local copies of objects below %d", r.HighWatermark(), wholeObjects)
	}, "forked leader", "failed truncation", "short log with whole objects", "fork that an operator chose", "forked leader that is held")
}
