package partition

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// commitAlone commits a record of a topic, of whose replicas only this node is in sync.
func (s *single) commitAlone(topic string, replicas ...metadata.NodeID) {
	state := &metadata.Partition{Topic: topicID(topic), Leader: 1, Replicas: replicas, ISR: nodes{1}}
	if old, ok := s.table.catalog.Image.Partition(state.Topic, 0); ok {
		state.Epoch = old.Epoch + 1
	}
	s.apply(state)
	s.table.Assign(Assignment{Topic: Topic{ID: state.Topic, Name: topic, Config: s.topic.Config}, Partition: state, MinISR: 1}, nil, s.at, &s.out)
	s.write(topic, -1, record.Options{})
	s.expect(nil)
}

// dueWatermarks returns the job that saves the queued watermarks, without running it.
func (s *single) dueWatermarks() job.SaveWatermarks {
	s.t.Helper()
	s.at.Now = s.at.Now.Add(watermarkDelay)
	var out Output
	s.table.watermarks.wake(s.at, &out)
	if len(out.Jobs) != 1 {
		s.t.Fatalf("got the jobs %v, want one that saves watermarks", out.Jobs)
	}
	return out.Jobs[0].(job.SaveWatermarks)
}

func TestIdleLeaderSavesItsHighWatermark(t *testing.T) {
	for name, c := range map[string]struct {
		pageCache bool
		then      func(*single)
		want      record.Offset
	}{
		"synced append":            {false, func(*single) {}, 1},
		"append in the page cache": {true, func(*single) {}, 1},
		"no other replica is left": {false, func(s *single) { s.commitAlone("t", 1) }, 2},
		"the first attempt fails": {false, func(s *single) {
			s.table.Done(job.Result{Job: s.dueWatermarks(), Err: storage.ErrNoSpace}, s.at, &s.out)
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newAmongPeers(t)
			s.topic.Config.PageCache = c.pageCache
			s.commitAlone("t", 1, 2)
			c.then(s)
			s.wait(watermarkRetryDelay.Milliseconds())
			if got := s.start().Watermark; got != c.want {
				t.Errorf("recovered the watermark %d, want %d", got, c.want)
			}
		})
	}
}

func TestWatermarkIsSyncedBesideOneThatNeedsNoSync(t *testing.T) {
	s := newAmongPeers(t)
	s.commitAlone("t", 1, 2)
	s.topic.Config.PageCache = true
	s.commitAlone("u", 1, 2)
	if j := s.dueWatermarks(); j.PageCache || len(j.Watermarks) != 2 {
		t.Errorf("got %#v, want a synced job for both topics", j)
	}
}
