package quorumrecovery

import (
	"errors"
	"testing"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/simdisk"
)

func TestOnlyAMemberOfAnOldClusterNeedsConsent(t *testing.T) {
	registered := func(node metadata.NodeID, incarnation uint32) metadata.Record {
		member := controller.QuorumMember{Incarnation: incarnation}
		return &metadata.RegisterBroker{Node: node, Epoch: 1, Directory: member.Directory()}
	}
	disk := func(records ...metadata.Record) *simdisk.Disk { return diskWith(t, savedLog(records)) }
	self, belowFloor := registered(1, 1), &metadata.SetFeatureLevel{Level: metadata.FloorLevel - 1}
	soleVoter := disk(self, belowFloor)
	must(t, read(t, soleVoter).Recover(now))
	for _, c := range []struct {
		name string
		disk *simdisk.Disk
		want error
	}{
		{"below the floor", disk(self, belowFloor), metadata.ErrNeedsMigration},
		{"at the floor", disk(self, belowFloor, &metadata.SetFeatureLevel{Level: metadata.FloorLevel}), nil},
		{"only node", soleVoter, nil},
		{"new node", disk(registered(2, 1), belowFloor), nil},
		{"replaced disk", disk(registered(1, 2), belowFloor), nil},
		{"empty directory", simdisk.New(), nil},
		{"unreadable log", diskWith(t, [][]byte{{0xff}}), nil},
		{"inconsistent log", diskWith(t, savedLog([]metadata.Record{self}, []metadata.Record{&metadata.RemoveTopic{ID: orders}})), nil},
	} {
		if err := CheckMigration(c.disk); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
	}
}
