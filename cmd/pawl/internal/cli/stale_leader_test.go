package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/kclient"
)

func TestLookupOutlivesAFencedLeader(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	set, err := selectPartitions(t.Context(), client, "t", nil)
	if err != nil {
		t.Fatal(err)
	}
	set.topic.Leaders[0] = 99 // a broker that the cluster does not list
	if offsets, err := set.listOffsets(t.Context(), kclient.Latest, kclient.ReadUncommitted); err != nil || len(offsets) != 1 {
		t.Errorf("got %v, %v, want the offset from the current leader", offsets, err)
	}
}
