package partition

import (
	"slices"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/controller/candidate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

func (s *single) reportedLogs() []candidate.Log {
	s.t.Helper()
	s.run()
	logs, ok := candidate.Decode(s.out.Candidacies)
	if !ok || len(logs) == 0 {
		s.t.Fatalf("the report is %x", s.out.Candidacies)
	}
	return logs
}

func TestWaitForVotersCountsOnlyIfNoRunningReplicaCanBePassedOver(t *testing.T) {
	for _, c := range []struct {
		absent    nodes
		maxBehind int16
		want      time.Duration
	}{{nodes{2, 3}, 0, time.Minute}, {nodes{2}, 0, 0}, {nodes{2}, 1, time.Minute}, {nil, 1, 0}} {
		s := newAmongPeers(t)
		s.place("t", metadata.Partition{Leader: 1, ISR: nodes{1, 2, 3}})
		s.place("t", metadata.Partition{
			Leader: metadata.NoNode, LeaderEpoch: 1, ELR: nodes{1, 2, 3}, Quorum: metadata.QuorumCommit{MaxBehind: c.maxBehind},
		})
		s.table.CreditWait(func(n metadata.NodeID) bool { return slices.Contains(c.absent, n) }, time.Minute)
		if got := s.reportedLogs()[0].LeaderlessFor; got != c.want {
			t.Errorf("%+v: the report has a wait of %v", c, got)
		}
	}
}

// The log has one record in each of four epochs, of which two are committed.
func TestIneligibleCandidateReportsItsPrefixesFromTheHighWatermark(t *testing.T) {
	for _, c := range []struct {
		elr  nodes
		want []record.Offset
	}{{nodes{1, 2}, []record.Offset{4}}, {nodes{2}, []record.Offset{2, 3, 4}}} {
		s := newAmongPeers(t)
		for epoch, replicas := range []nodes{{1}, {1}, {1, 2}, {1, 2}} {
			s.place("t", metadata.Partition{Leader: 1, LeaderEpoch: record.LeaderEpoch(epoch), Replicas: replicas, ISR: replicas})
			s.write("t", 1, record.Options{})
		}
		s.place("t", metadata.Partition{Leader: metadata.NoNode, LeaderEpoch: 4, ELR: c.elr})
		var ends []record.Offset
		for _, log := range s.reportedLogs() {
			ends = append(ends, log.End)
		}
		if !slices.Equal(ends, c.want) {
			t.Errorf("ELR %v: the reported logs end at %v, want %v", c.elr, ends, c.want)
		}
	}
}
