package standalone

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/record"
)

// Node 1 leads a partition and lacks listener C. Clients ask node 2 about it.
func TestLeaderIsNamedOnTheCallersListener(t *testing.T) {
	controllers, protocols := places(t, 2), props{"listener.security.protocol.map": "A:PLAINTEXT,B:PLAINTEXT,C:PLAINTEXT"}
	var brokers []*Broker
	for i, names := range [][]string{{"A", "B"}, {"C", "B", "A"}} {
		cfg := secureConfig(t, protocols, names...)
		node := DefaultConfig(controllers[i].ID).Node
		node.Membership = cfg.Node.Membership
		cfg.Node, cfg.Cluster.Controllers = node, controllers
		brokers = append(brokers, startSecure(t, cfg))
	}
	ask := func(listener string, req kmsg.Request) kmsg.Response {
		c := secureClient(t, brokers[1], nil, kgo.SeedBrokers(brokers[1].ListenerAddr(listener)))
		resp, err := c.SeedBrokers()[0].Request(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	waitUntil(t, "both nodes", func() bool { return brokers[0].NotReady()+brokers[1].NotReady() == "" })
	id := ask("A", &kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1}}},
	}}}).(*kmsg.CreateTopicsResponse).Topics[0].TopicID
	batch := record.NewBuilder().Append(1, nil, nil).Build(record.Options{})
	for listener, wantErr := range map[string]error{"A": nil, "B": nil, "C": kerr.ListenerNotFound} {
		var byProduce, byFetch string
		produce := &kmsg.ProduceRequest{Acks: -1, Topics: []kmsg.ProduceRequestTopic{{Topic: "t", TopicID: id, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}}
		for _, b := range ask(listener, produce).(*kmsg.ProduceResponse).Brokers {
			byProduce += joinAddress(b.Host, b.Port)
		}
		fetch := kmsg.NewPtrFetchRequest()
		fetch.Topics = []kmsg.FetchRequestTopic{{TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
		for _, b := range ask(listener, fetch).(*kmsg.FetchResponse).Brokers {
			byFetch += joinAddress(b.Host, b.Port)
		}
		err := kerr.ErrorForCode(ask(listener, kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse).Topics[0].Partitions[0].ErrorCode)
		if want := brokers[0].ListenerAddr(listener); byProduce != want || byFetch != want || err != wantErr {
			t.Errorf("%s: got %q, %q and %v, want %q and %v", listener, byProduce, byFetch, err, want, wantErr)
		}
	}
}
