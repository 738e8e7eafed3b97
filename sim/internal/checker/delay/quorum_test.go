package delay

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestOnlyAMissingDeclarationMakesCommitsDependOnTheController(t *testing.T) {
	declared := metadata.QuorumCommit{MaxBehind: 1, Epoch: 2}
	for name, test := range map[string]struct {
		p    metadata.Partition
		want bool
	}{
		"ISR commit":          {metadata.Partition{LeaderEpoch: 3, ELR: []metadata.NodeID{2, 3}}, false},
		"one member left":     {metadata.Partition{LeaderEpoch: 2, ELR: []metadata.NodeID{2}, Quorum: declared}, false},
		"two members left":    {metadata.Partition{LeaderEpoch: 2, ELR: []metadata.NodeID{2, 3}, Quorum: declared}, true},
		"an earlier leader's": {metadata.Partition{LeaderEpoch: 3, Quorum: declared}, true},
	} {
		if got := awaitsDeclaration(&test.p); got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}
