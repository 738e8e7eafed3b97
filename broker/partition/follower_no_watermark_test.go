package partition

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Node 1 restarts with a record of epoch 0. Node 2 lacks it, and wins an unverified election.
func TestDoubtfulTailWithoutASavedWatermark(t *testing.T) {
	const unverifiedEpoch = 2
	for name, c := range map[string]struct {
		minISR           string
		quorum           bool
		replicas, adding nodes
		hasWatermark     bool
		leaderlessIn     record.LeaderEpoch // the epoch without a leader that node 1 sees, or 0
		offline          bool               // its log is offline in that epoch
		elr              nodes              // in that epoch
		passedOverIn     record.LeaderEpoch // the epoch of an earlier unverified election, or 0
		setsAside        bool
	}{
		"late replica":                        {minISR: "2"},
		"late replica with a watermark":       {minISR: "2", hasWatermark: true, setsAside: true},
		"leader commits alone":                {minISR: "1", setsAside: true},
		"quorum commit":                       {minISR: "2", quorum: true, setsAside: true},
		"quorum of all replicas":              {minISR: "3", quorum: true},
		"quorum of two replicas":              {minISR: "2", quorum: true, replicas: nodes{1, 2}},
		"quorum of two and a new replica":     {minISR: "2", quorum: true, adding: nodes{3}},
		"ineligible":                          {minISR: "2", leaderlessIn: unverifiedEpoch},
		"ineligible and offline":              {minISR: "2", leaderlessIn: unverifiedEpoch, offline: true, setsAside: true},
		"former replica with a watermark":     {minISR: "2", hasWatermark: true, adding: nodes{1}},
		"offline and passed over before":      {minISR: "2", leaderlessIn: unverifiedEpoch, offline: true, passedOverIn: 1},
		"eligible and offline":                {minISR: "2", leaderlessIn: unverifiedEpoch, offline: true, elr: nodes{1}},
		"ineligible and offline, but earlier": {minISR: "2", leaderlessIn: unverifiedEpoch - 1, offline: true},
	} {
		t.Run(name, func(t *testing.T) {
			cl := newCluster(t)
			n := cl.nodes[1]
			batch := record.NewBuilder().Append(1, nil, []byte("v")).Build(record.Options{})
			batch.Assign(0, 0)
			write := storage.Write{Log: clusterLog, Batches: []record.Batch{batch}, SegmentBytes: 1 << 20, AppendTime: record.NoTimestamp}
			if c.hasWatermark {
				write.Watermarks = []storage.Watermark{{Log: clusterLog}}
			}
			if res := job.Run(n.jobs, []job.Job{job.Append{Write: write}})[0]; res.Err != nil {
				t.Fatal(res.Err)
			}
			cl.script("pass ms=1\nrestart")

			topic := clusterTopic
			topic.Config.QuorumCommit = c.quorum
			assign := func(state metadata.Partition) {
				state.Topic, state.Epoch = topic.ID, metadata.PartitionEpoch(state.LeaderEpoch)
				state.Replicas, state.Adding = c.replicas, c.adding
				if state.Replicas == nil {
					state.Replicas = nodes{1, 2, 3}
				}
				for _, m := range []*member{n, cl.nodes[2]} {
					cl.setImage(m, state, metadata.Config{Name: metadata.MinISRConfig, Value: c.minISR})
					var out Output
					m.table.Assign(Assignment{Topic: topic, Partition: &state, MinISR: m.table.catalog.Image.MinISR(&state)}, m.rec, cl.at, &out)
					cl.act(m, &out)
				}
			}
			if c.offline {
				assign(metadata.Partition{Leader: 3, ISR: nodes{3}})
				cl.script("spoil")
			}
			if c.leaderlessIn != 0 {
				assign(metadata.Partition{Leader: metadata.NoNode, LeaderEpoch: c.leaderlessIn, UnverifiedEpoch: c.passedOverIn, ELR: slices.Concat(c.elr, nodes{2})})
			}
			if c.offline { // the log is repaired
				p := n.table.catalog.Partition(clusterLog)
				n.table.repairer.Forget(p)
				p.OfflineErr = nil
			}
			assign(metadata.Partition{Leader: 2, ISR: nodes{2}, LeaderEpoch: unverifiedEpoch + 1, UnverifiedEpoch: unverifiedEpoch})
			cl.script("fetch\nrun\npass ms=1000\nfetch\nrun")

			p := n.table.catalog.Partition(clusterLog)
			if retained := p.RetainedRange() != nil; retained == c.setsAside {
				t.Errorf("the tail is retained: %t\n%s", retained, &cl.sb)
			}
			if truncated := p.Replica.LogEnd() == 0; truncated != c.setsAside {
				t.Errorf("the tail is truncated: %t\n%s", truncated, &cl.sb)
			}
		})
	}
}
