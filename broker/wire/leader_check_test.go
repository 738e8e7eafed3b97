package wire

import (
	"reflect"
	"testing"
)

func FuzzLeaderCheck(f *testing.F) {
	f.Add((&LeaderCheck{Node: 1, Reply: true, BrokerEpoch: 2, SentAt: 3, Partitions: []LeaderCheckPartition{{LeaderEpoch: 4}}}).AppendTo(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var got, again LeaderCheck
		if got.ReadFrom(b) == nil && (again.ReadFrom(got.AppendTo(nil)) != nil || !reflect.DeepEqual(got, again)) {
			t.Fatalf("%+v became %+v", got, again)
		}
	})
}
