package candidate

import (
	"slices"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/statetest"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// describe returns the report of a log whose records have the given leader epochs.
func describe(p *metadata.Partition, epochs []record.LeaderEpoch, highWatermark int, waited time.Duration) (logs []Log) {
	for end := 1; end <= len(epochs); end++ {
		if last := epochs[end-1]; end == len(epochs) || epochs[end] != last && end > highWatermark {
			logs = append(logs, Log{
				ID: storage.LogID{Topic: p.Topic}, LeaderEpoch: p.LeaderEpoch, LastEpoch: last, LastEpochStart: record.Offset(slices.Index(epochs, last)),
				HighWatermark: record.Offset(highWatermark), End: record.Offset(end), LeaderlessFor: waited,
			})
		}
	}
	return logs
}

// Node 1 is the lone candidate, node 2 is not eligible, and node 3 is absent. Any common record may be committed, and so
// may the rest of node 1's log.
func TestGeneratedUnverifiedElections(t *testing.T) {
	const wait = time.Minute
	p := &metadata.Partition{
		Topic: metadata.TopicID{1}, Replicas: []metadata.NodeID{1, 2, 3}, ELR: []metadata.NodeID{1, 3}, Restarted: []metadata.NodeID{1},
		Leader: metadata.NoNode, LeaderEpoch: 100,
	}
	image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
		&metadata.SetFeatureLevel{Level: metadata.NewestLevel}, &metadata.AddTopic{ID: p.Topic, Name: "t"}, p,
		&metadata.RegisterBroker{Node: 1, Epoch: 1}, &metadata.RegisterBroker{Node: 2, Epoch: 2},
	})
	if err != nil {
		t.Fatal(err)
	}
	statetest.Check(t, 100, func(c *statetest.Case) {
		// The two tails have different epochs, since one leader writes each.
		extend := func(log []record.LeaderEpoch, epoch record.LeaderEpoch) []record.LeaderEpoch {
			for range c.IntN(3) {
				epoch += record.LeaderEpoch(2 * c.IntN(2))
				log = append(slices.Clip(log), epoch)
			}
			return log
		}
		common := extend([]record.LeaderEpoch{0}, 0)
		last, parity := slices.Max(common), record.LeaderEpoch(c.IntN(2))
		eligible, other := extend(common, last+parity), extend(common, last+1-parity)
		var reports Reports
		eligibleLogs, deletedBelow := describe(p, eligible, 0, wait), record.Offset(c.IntN(4)/3)
		for i := range eligibleLogs {
			eligibleLogs[i].Start = deletedBelow
		}
		reports.Put(1, 1, eligibleLogs)
		c.Require(len(reports.ReadyElections(image, 1, wait)) == 0, "the election does not wait for a running replica's report")
		// The log of another partition, which does extend node 1's, may come first.
		neighbour := describe(&metadata.Partition{Topic: metadata.TopicID{2}}, eligible[:len(eligible)*c.IntN(2)], 0, 0)
		reports.Put(2, 2, append(neighbour, describe(p, other, c.IntN(len(common)+1), 0)...))

		want, got := metadata.NodeID(1), metadata.NoNode
		switch {
		case deletedBelow > 0:
			c.Reached("deleted records that the other log has", true)
		case len(eligible) == len(common) && len(other) > len(common):
			c.Reached("extension", true)
			want = 2
		case slices.Max(other) > slices.Max(eligible):
			c.Reached("later fork", true)
			want = metadata.NoNode
		}
		for _, e := range reports.ReadyElections(image, 2, wait) {
			got = e.Best[0].Node
		}
		c.Require(got == want, "%v beside %v elects %d, want %d", eligible, other, got, want)
	}, "extension", "later fork", "deleted records that the other log has")
}

type allInContact struct{ Quorum }

func (allInContact) InContact(metadata.NodeID) bool { return true }

// A restarted broker cannot register until the sessions of the dead ones have expired.
func TestGraceOfARunningReplicaOutlastsASession(t *testing.T) {
	session := time.Duration(metadata.BrokerConfig{}.Int("broker.session.timeout.ms")) * time.Millisecond
	grace := new(Reports).grace(metadata.Image{}, &metadata.Partition{}, []metadata.NodeID{1}, allInContact{})
	if grace <= session {
		t.Errorf("the grace period is %v, and the default session timeout %v", grace, session)
	}
}
