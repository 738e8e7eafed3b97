package partition

import (
	"testing"

	"github.com/pawlbroker/pawl/storage"
)

func TestOnlyTheLatestProposalOfAPartitionIsSent(t *testing.T) {
	var changes ISRChanges
	other := storage.LogID{Partition: 1}
	_, req := changes.NewRequest(1, 1, []ISRProposal{{PartitionEpoch: 2}, {Log: other, PartitionEpoch: 2}, {PartitionEpoch: 3}})
	if sent := req.Topics[0].Partitions; len(sent) != 2 || sent[0].Partition != 1 || sent[1].PartitionEpoch != 3 {
		t.Errorf("sent %+v, want partition 1 at epoch 2 and partition 0 at epoch 3", sent)
	}
}
