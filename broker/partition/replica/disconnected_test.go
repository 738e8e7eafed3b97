package replica

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestOnlyAcksOneIsAcknowledgedBeforeItsCommit(t *testing.T) {
	for _, acks := range []Acks{AcksAll, AcksNone, AcksOne} {
		r, n, out := New(0, 0, 0, nil), Node{Self: 1}, Output{}
		r.Assigned(&PartitionState{Leader: 1, Replicas: []metadata.NodeID{1, 2}, ISR: []metadata.NodeID{1, 2}, MinISR: 2}, &n, 0, &out)
		if _, err := r.Produce(batch(1), acks, 1); err != nil {
			t.Fatal(err)
		}
		if got, want := r.HasUncommittedAcks(), acks == AcksOne; got != want {
			t.Errorf("with acks=%d, HasUncommittedAcks is %t, want %t", acks, got, want)
		}
	}
}
