package delay

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestOnlyRecordsThatAnUnverifiedLeaderLacksExcuseAFollower(t *testing.T) {
	leader := partition.Glance{LogEnd: 20, Epochs: []replica.EpochStart{{Epoch: 1}, {Epoch: 3, Start: 10}}}
	for name, test := range map[string]struct {
		p    metadata.Partition
		end  record.Offset
		want bool
	}{
		"the leader lacks a record": {metadata.Partition{UnverifiedEpoch: 3}, 11, true},
		"the leader has all":        {metadata.Partition{UnverifiedEpoch: 3}, 10, false},
		"a verified election":       {metadata.Partition{}, 11, false},
		"a confirmed leader":        {metadata.Partition{UnverifiedEpoch: 3, UncleanEpoch: 4}, 11, false},
	} {
		follower := partition.Glance{LogEnd: test.end, Epochs: []replica.EpochStart{{Epoch: 1}}}
		if got := awaitsConfirmation(&test.p, &follower, &leader); got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}
