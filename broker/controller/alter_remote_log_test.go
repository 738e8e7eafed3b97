package controller

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestAlterRemoteLogIsFenced(t *testing.T) {
	id := metadata.TopicID{1}
	upTo := func(next record.Offset) []remotelog.Object {
		return []remotelog.Object{{ID: remotelog.ID{Next: next}, Bytes: 100, IndexBytes: 10}}
	}
	nodes := []metadata.NodeID{1, 2}
	image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
		&metadata.RegisterBroker{Node: 1, Epoch: 5}, &metadata.RegisterBroker{Node: 2, Epoch: 6},
		&metadata.AddTopic{ID: id, Name: "t", Configs: []metadata.Config{{Name: "remote.storage.enable", Value: "true"}}},
		&metadata.Partition{Topic: id, Replicas: nodes, ISR: nodes, Leader: 1, LeaderEpoch: 3},
		&metadata.RemoteLog{Topic: id, Version: 7, Start: 2, Objects: upTo(10), Store: 9},
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		change  func(*wire.AlterRemoteLog, *metadata.RemoteLog)
		records int
	}{
		"valid":                      {func(*wire.AlterRemoteLog, *metadata.RemoteLog) {}, 1},
		"repeated":                   {func(r *wire.AlterRemoteLog, _ *metadata.RemoteLog) { r.Changes = append(r.Changes, r.Changes[0]) }, 1},
		"old broker epoch":           {func(r *wire.AlterRemoteLog, _ *metadata.RemoteLog) { r.BrokerEpoch-- }, 0},
		"follower":                   {func(r *wire.AlterRemoteLog, _ *metadata.RemoteLog) { r.Node, r.BrokerEpoch = 2, 6 }, 0},
		"old leader epoch":           {func(r *wire.AlterRemoteLog, _ *metadata.RemoteLog) { r.Changes[0].LeaderEpoch-- }, 0},
		"old version":                {func(_ *wire.AlterRemoteLog, l *metadata.RemoteLog) { l.Version-- }, 0},
		"other generation":           {func(_ *wire.AlterRemoteLog, l *metadata.RemoteLog) { l.Generation, l.Objects[0].Generation = 1, 1 }, 0},
		"lower start":                {func(_ *wire.AlterRemoteLog, l *metadata.RemoteLog) { l.Start = 1 }, 0},
		"lower end":                  {func(_ *wire.AlterRemoteLog, l *metadata.RemoteLog) { l.Objects = upTo(9) }, 0},
		"invalid descriptor":         {func(_ *wire.AlterRemoteLog, l *metadata.RemoteLog) { l.Objects[0].Bytes = -1 }, 0},
		"new object":                 {func(r *wire.AlterRemoteLog, l *metadata.RemoteLog) { r.Store, l.Objects = 9, upTo(11) }, 1},
		"object in another store":    {func(r *wire.AlterRemoteLog, l *metadata.RemoteLog) { r.Store, l.Objects = 8, upTo(11) }, 0},
		"object in an unknown store": {func(_ *wire.AlterRemoteLog, l *metadata.RemoteLog) { l.Objects = upTo(11) }, 0},
		"unknown partition":          {func(_ *wire.AlterRemoteLog, l *metadata.RemoteLog) { l.Index = 1 }, 0},
	} {
		log := &metadata.RemoteLog{Topic: id, Version: 8, Start: 4, Objects: upTo(10)}
		req := &wire.AlterRemoteLog{Node: 1, BrokerEpoch: 5, Changes: []wire.RemoteLogChange{{LeaderEpoch: 3, Log: log}}}
		c.change(req, log)
		var decoded wire.AlterRemoteLog
		if err := decoded.ReadFrom(req.AppendTo(nil)); err != nil {
			t.Fatal(err)
		}
		res, _ := New(DefaultConfig()).Decide(image, &decoded, nil)
		if len(res.Records) != c.records || c.records > 0 && res.Records[0].(*metadata.RemoteLog).Store != 9 {
			t.Errorf("%s: got %v", name, res.Records)
		}
	}
}
