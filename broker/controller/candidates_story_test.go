package controller

import (
	"fmt"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/controller/candidate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// compare takes one report a line for partition 0 of a topic, and runs the elections that
// they allow after a wait of 45 s: node topic last-epoch=1 end=10 [waited=45] [leader-epoch=1]
func (s *adminStory) compare(lines []string) []metadata.Record {
	var reports candidate.Reports
	var node metadata.NodeID
	for _, line := range lines {
		words := strings.Fields(line)
		o := options(words)
		node = number32[metadata.NodeID](words[0])
		t, _ := s.m.Topic(words[1])
		p, _ := s.m.Partition(t.ID, 0)
		l := candidate.Log{
			ID: storage.LogID{Topic: t.ID}, LeaderEpoch: p.LeaderEpoch,
			LastEpoch: number32[record.LeaderEpoch](o["last-epoch"]), End: record.Offset(number32[int32](o["end"])),
		}
		if seconds, ok := o["waited"]; ok {
			l.LeaderlessFor = time.Duration(number32[int32](seconds)) * time.Second
		}
		if epoch, ok := o["leader-epoch"]; ok {
			l.LeaderEpoch = number32[record.LeaderEpoch](epoch)
		}
		b, _ := s.m.Broker(node)
		reports.Put(node, b.Epoch, []candidate.Log{l})
	}
	elections := reports.ReadyElections(s.m, node, 45*time.Second)
	fmt.Fprintln(&s.b, "elections:", len(elections))
	return s.result(s.c.ElectCandidates(s.m, elections))
}
