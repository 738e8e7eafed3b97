package partition

import (
	"cmp"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// consume sends a consumer's Fetch of one partition.
func (s *single) consume(offset int64, req kmsg.FetchRequest) {
	req.Version, req.ReplicaID, req.MaxBytes = cmp.Or(req.Version, 12), -1, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{
		{FetchOffset: offset, PartitionMaxBytes: 1 << 20, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1},
	}}}
	s.out.Replies = nil
	s.table.Fetch(wire.Caller{}, &wire.Request{Body: &req, Peer: wire.NoPeer}, s.at, &s.out)
}

// expectFetched checks the error of the partition in the last Fetch's response, and returns the session id.
func (s *single) expectFetched(want error) int32 {
	s.t.Helper()
	if len(s.out.Replies) == 0 {
		s.t.Fatal("the fetch still waits")
	}
	resp := s.out.Replies[0].Response.Body.(*wire.FetchResponse)
	if len(resp.Topics) == 0 {
		s.t.Fatalf("the response omits the partition, want %v", want)
	}
	if code := resp.Topics[0].Partitions[0].ErrorCode; code != wire.Code(want) {
		s.t.Fatalf("error code %d, want %v", code, want)
	}
	return resp.SessionID
}

// newAwaitingStore returns a log of two records without local copies. A read of the second waits, since the metadata lacks its object.
func newAwaitingStore(t *testing.T) *single {
	s := newAmongPeers(t)
	s.place("t", metadata.Partition{Leader: 1, Replicas: nodes{1}, ISR: nodes{1}})
	s.produce("k", record.Options{})
	s.produce("k", record.Options{})
	s.table.deletions.advanceStart(s.partition(), 2, &s.out)
	s.run()
	s.apply(&metadata.RemoteLog{Topic: clusterTopic.ID, Version: 1, Objects: []remotelog.Object{{ID: remotelog.ID{Next: 1, Nonce: 1}, Bytes: 1, IndexBytes: 1}}})
	s.table.RemoteLogChanged(clusterLog, s.at, &s.out)
	return s
}

func TestFetchOfOnePartitionWaitsForTheStoreAndThenFails(t *testing.T) {
	for _, c := range []struct {
		maxWaitMillis int32
		wantMillis    int64
	}{{0, 0}, {100, minStoreWait.Milliseconds()}, {800, 800}} {
		s := newAwaitingStore(t)
		s.consume(1, kmsg.FetchRequest{SessionEpoch: -1, MaxWaitMillis: c.maxWaitMillis})
		var waited int64
		for ; len(s.out.Replies) == 0 && waited < 1000; waited += 100 {
			s.renewLease()
			s.wait(100)
		}
		s.expectFetched(replica.ErrNotLeader)
		if waited != c.wantMillis {
			t.Errorf("%+v: the fetch has waited for %d ms", c, waited)
		}
	}
}

func TestIncrementalFetchDoesNotOmitAPartitionThatAwaitsTheStore(t *testing.T) {
	s := newAwaitingStore(t)
	s.consume(2, kmsg.FetchRequest{MaxWaitMillis: 100}) // at the log end, min bytes of 0 need no wait
	session := s.expectFetched(nil)
	s.consume(1, kmsg.FetchRequest{SessionID: session, SessionEpoch: 1})
	s.expectFetched(replica.ErrNotLeader)
}

func TestRevokedPermissionEndsAFetchOfAnIdlePartition(t *testing.T) {
	for _, waits := range []bool{false, true} {
		s := newSingle(t)
		allowed := true
		s.table.AuthorizeFetch = func(wire.RequestContext, string, bool) bool { return allowed }
		s.consume(0, kmsg.FetchRequest{})
		next := kmsg.FetchRequest{SessionID: s.expectFetched(nil), SessionEpoch: 1, MinBytes: 1}
		if waits {
			next.MaxWaitMillis = 1000
		}
		s.consume(0, next)
		allowed = false
		s.table.Reauthorize(s.at, &s.out)
		if !waits {
			s.out.Replies = nil
			unchanged := &kmsg.FetchRequest{Version: 12, ReplicaID: -1, MaxBytes: 1 << 20, SessionID: next.SessionID, SessionEpoch: 2}
			s.table.Fetch(wire.Caller{}, &wire.Request{Body: unchanged, Peer: wire.NoPeer}, s.at, &s.out)
		}
		s.expectFetched(wire.ErrTopicAuthorization)
	}
}

func TestThrottledFollowerOfOnePartitionGetsNoError(t *testing.T) {
	s := newAmongPeers(t)
	s.topic.Config.LeaderThrottledReplicas = "*"
	s.commitAlone("t", 1, 2)
	s.table.throttles.leader.SetRate(0, s.at.Now)
	s.table.throttles.leader.Charge(1)

	req := &kmsg.FetchRequest{Version: 17, SessionEpoch: -1, MaxBytes: 1 << 20, Topics: []kmsg.FetchRequestTopic{
		{TopicID: clusterTopic.ID, Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1 << 20, LastFetchedEpoch: -1}}},
	}}
	req.ReplicaState.Epoch = 2
	s.table.Fetch(wire.Caller{}, &wire.Request{Body: req, Peer: 2}, s.at, &s.out)
	s.expectFetched(nil)
	if n := s.fetchedBytes(); n > 0 {
		t.Errorf("the throttled follower gets %d bytes", n)
	}
}

func (s *single) fetchedBytes() int64 {
	return s.out.Replies[0].Response.Body.(*wire.FetchResponse).Topics[0].Partitions[0].Records.Len
}

func TestOldestClientsAreNotSentTheFinalGapOfAMirror(t *testing.T) {
	for _, c := range []struct {
		version   int16
		isMirror  bool
		wantBytes int64
	}{{finalGapVersion - 1, true, 0}, {finalGapVersion, true, record.HeaderSize}, {finalGapVersion - 1, false, record.HeaderSize}} {
		s := newUnassigned(t)
		s.start()
		s.must(job.Run(s.jobs, []job.Job{job.Append{Write: storage.Write{
			Log: clusterLog, Batches: []record.Batch{record.Gap(0, 2, 0)}, Source: storage.Compaction{Reach: 2},
			SegmentBytes: 1 << 20, AppendTime: record.NoTimestamp,
		}}})[0].Err)
		s.assign(s.start())
		s.apply(&metadata.AddTopic{ID: clusterTopic.ID, Name: "t"})
		if c.isMirror {
			link := &metadata.Link{ID: 1, Name: "link", Epoch: 1, State: metadata.LinkActive}
			s.apply(link, &metadata.Mirror{Topic: clusterTopic.ID, Link: link.ID, State: metadata.MirrorActive})
		}
		s.consume(0, kmsg.FetchRequest{Version: c.version, SessionEpoch: -1})
		s.run()
		s.expectFetched(nil)
		if got := s.fetchedBytes(); got != c.wantBytes {
			t.Errorf("%+v: the response has %d bytes", c, got)
		}
	}
}
