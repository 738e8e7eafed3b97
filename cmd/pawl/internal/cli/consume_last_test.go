package cli

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/kclient"
)

func TestLastAppliesToEachPartition(t *testing.T) {
	p := cluster(t)
	p.line("topic create t --partitions 3")
	p.ok("a\nb\nc\n", "produce", "t", "--partition", "0")
	p.ok("d\n", "produce", "t", "--partition", "2")
	p.expect("consume t --last 2", "^(b c d|d b c)$")
	p.expect("consume t --last 2 --partition 0 --count 1", "^b$")
}

func TestTheSearchFollowsANewLeaderAndLogStart(t *testing.T) {
	p := cluster(t)
	p.line("topic create t --partitions 1")
	p.ok("a\nb\nc\nd\ne\n", "produce", "t")
	p.line("topic trim t --partition 0 --before 3")
	client, err := kgo.NewClient(kgo.SeedBrokers(p.brokers))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	topic, err := findLeaders(t.Context(), client, "t")
	if err != nil {
		t.Fatal(err)
	}
	search := tail{client, topic.Route(0), kclient.ReadCommitted, time.Minute}
	search.route.Leader = 9
	if _, count, err := search.skip(t.Context(), 0, 5, 5); count != 2 {
		t.Errorf("got %d records, %v, want 2", count, err)
	}
}
