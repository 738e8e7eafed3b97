package broker_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// The monitor's sample has an entry for every topic and partition, and may fall into any chore.
const sampleBytesPerPartition = 1200

func init() {
	stateKinds = append(stateKinds, stateKind{
		name: "topics", small: 200, full: 5000,
		fill: func(*steppedNode, int) {},
		chores: []chore{
			{name: "create", run: createManyTopics, objectsPerItem: 15, bytesPerItem: sampleBytesPerPartition},
			{name: "alter configs", run: alterManyTopics, objectsPerItem: 15, bytesPerItem: sampleBytesPerPartition},
			{name: "replace configs", run: replaceManyConfigs, objectsPerItem: 15, bytesPerItem: sampleBytesPerPartition},
			{name: "describe configs", run: describeManyTopics, objectsPerItem: 2, bytesPerItem: sampleBytesPerPartition},
			{name: "unrelated broker setting", run: setBrokerDefault("pawl.scrub.interval.ms", "3600000"), bytesPerItem: sampleBytesPerPartition},
			{name: "default of the topics", run: setBrokerDefault("message.max.bytes", "2000000"), bytesPerItem: sampleBytesPerPartition},
			{name: "add partitions", run: growManyTopics, objectsPerItem: 15, bytesPerItem: 2 * sampleBytesPerPartition},
			{name: "delete", run: deleteManyTopics, objectsPerItem: 15, bytesPerItem: 2 * sampleBytesPerPartition},
			{name: "auto-create", run: autoCreateManyTopics, objectsPerItem: 15, bytesPerItem: sampleBytesPerPartition},
		},
	}, stateKind{
		// An entry of the metadata log is atomic, so its cost grows up to the controller's limit on its records.
		name: "records of one entry", small: 200, full: 9999, settings: fewShards(),
		fill: func(*steppedNode, int) {},
		chores: []chore{
			{name: "create a topic", run: func(n *steppedNode, size int) { n.createTopic("t", int32(size)) }, objectsPerItem: 15, bytesPerItem: 2000},
			{name: "delete it", run: func(n *steppedNode, _ int) { n.deleteTopic("t") }, objectsPerItem: 15, bytesPerItem: 2000},
		},
	}, stateKind{
		name: "acls", small: 1000, full: 20_000,
		settings: []metadata.Config{
			{Name: "authorizer.class.name", Value: "org.apache.kafka.metadata.authorizer.StandardAuthorizer"},
			{Name: "allow.everyone.if.no.acl.found", Value: "true"},
		},
		fill: func(n *steppedNode, size int) {
			for from := 0; from < size; from += 500 {
				n.createACLs(from, from+500)
			}
		},
		chores: []chore{
			{name: "add some", run: func(n *steppedNode, size int) { n.createACLs(size, size+100) }},
			{name: "authorize", run: func(n *steppedNode, _ int) { n.createTopic("t", 1) }},
			{name: "periodic work", run: func(n *steppedNode, _ int) { n.runFor(time.Minute) }},
		},
	}, stateKind{
		name: "partitions", small: 500, full: 20_000,
		settings: []metadata.Config{{Name: "log.retention.check.interval.ms", Value: "1000"}},
		fill: func(n *steppedNode, size int) {
			for i := range 10 {
				n.createTopic(numberedTopic(i), int32(size/10))
			}
		},
		chores: []chore{
			{name: "periodic work", run: func(n *steppedNode, _ int) { n.runFor(2 * time.Minute) }, bytesPerItem: sampleBytesPerPartition},
			{name: "scrape", run: sampleAllPartitions, bytesPerItem: sampleBytesPerPartition},
			{name: "metadata", run: listAllPartitions, bytesPerItem: 400},
		},
	})
}

func numberedTopic(i int) string { return fmt.Sprint("topic-", i) }

// expectResults checks that a response has one successful result for each topic, in the order of the request.
func expectResults[T any](n *steppedNode, results []T, size int, unpack func(T) (name string, code int16)) {
	n.tb.Helper()
	if len(results) != size {
		n.tb.Fatalf("%d results, want %d", len(results), size)
	}
	for i, r := range results {
		if name, code := unpack(r); name != numberedTopic(i) || code != 0 {
			n.tb.Fatalf("result %d is for %s, with error %d", i, name, code)
		}
	}
}

func manyTopicsRequest(size int) *kmsg.CreateTopicsRequest {
	req := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 60_000}
	for i := range size {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{Topic: numberedTopic(i), NumPartitions: 1, ReplicationFactor: 1})
	}
	return req
}

func createManyTopics(n *steppedNode, size int) {
	resp := n.ask(manyTopicsRequest(size)).(*kmsg.CreateTopicsResponse)
	expectResults(n, resp.Topics, size, func(r kmsg.CreateTopicsResponseTopic) (string, int16) { return r.Topic, r.ErrorCode })
}

func alterManyTopics(n *steppedNode, size int) {
	req := &kmsg.IncrementalAlterConfigsRequest{Version: 1}
	for i := range size {
		req.Resources = append(req.Resources, kmsg.IncrementalAlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: numberedTopic(i),
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "segment.ms", Value: new("86400000")}},
		})
	}
	expectResults(n, n.ask(req).(*kmsg.IncrementalAlterConfigsResponse).Resources, size,
		func(r kmsg.IncrementalAlterConfigsResponseResource) (string, int16) {
			return r.ResourceName, r.ErrorCode
		})
}

func replaceManyConfigs(n *steppedNode, size int) {
	req := &kmsg.AlterConfigsRequest{Version: 2}
	for i := range size {
		req.Resources = append(req.Resources, kmsg.AlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: numberedTopic(i),
			Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("86400000")}},
		})
	}
	expectResults(n, n.ask(req).(*kmsg.AlterConfigsResponse).Resources, size,
		func(r kmsg.AlterConfigsResponseResource) (string, int16) { return r.ResourceName, r.ErrorCode })
}

func describeManyTopics(n *steppedNode, size int) {
	req := &kmsg.DescribeConfigsRequest{Version: 4}
	for i := range size {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: numberedTopic(i)})
	}
	expectResults(n, n.ask(req).(*kmsg.DescribeConfigsResponse).Resources, size,
		func(r kmsg.DescribeConfigsResponseResource) (string, int16) { return r.ResourceName, r.ErrorCode })
}

func growManyTopics(n *steppedNode, size int) {
	req := &kmsg.CreatePartitionsRequest{Version: 3, TimeoutMillis: 60_000}
	for i := range size {
		req.Topics = append(req.Topics, kmsg.CreatePartitionsRequestTopic{Topic: numberedTopic(i), Count: 2})
	}
	expectResults(n, n.ask(req).(*kmsg.CreatePartitionsResponse).Topics, size,
		func(r kmsg.CreatePartitionsResponseTopic) (string, int16) { return r.Topic, r.ErrorCode })
}

func deleteManyTopics(n *steppedNode, size int) {
	req := &kmsg.DeleteTopicsRequest{Version: 6, TimeoutMillis: 60_000}
	for i := range size {
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: new(numberedTopic(i))})
	}
	expectResults(n, n.ask(req).(*kmsg.DeleteTopicsResponse).Topics, size,
		func(r kmsg.DeleteTopicsResponseTopic) (string, int16) { return *r.Topic, r.ErrorCode })
}

func sampleAllPartitions(n *steppedNode, size int) {
	var s telemetry.Sample
	if n.onLoop(func() { s = n.node.Sample(telemetry.Full) }); len(s.Partitions) != size {
		n.tb.Fatalf("sampled %d partitions", len(s.Partitions))
	}
}

func listAllPartitions(n *steppedNode, size int) {
	resp := n.ask(&kmsg.MetadataRequest{Version: 12}).(*kmsg.MetadataResponse)
	if slices.ContainsFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool { return len(t.Partitions) != size/len(resp.Topics) }) {
		n.tb.Fatal("a topic lacks partitions")
	}
}

func autoCreateManyTopics(n *steppedNode, size int) {
	req := &kmsg.MetadataRequest{Version: 12, AllowAutoTopicCreation: true}
	for i := range size {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: new(numberedTopic(i))})
	}
	expectResults(n, n.ask(req).(*kmsg.MetadataResponse).Topics, size,
		func(r kmsg.MetadataResponseTopic) (string, int16) { return *r.Topic, r.ErrorCode })
}

func setBrokerDefault(name, value string) func(*steppedNode, int) {
	return func(n *steppedNode, _ int) { n.setConfig(kmsg.ConfigResourceTypeBroker, "", name, value) }
}

func (n *steppedNode) createACLs(from, to int) {
	req := &kmsg.CreateACLsRequest{Version: 3}
	for i := from; i < to; i++ {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: numberedTopic(i), ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed,
			Principal: "User:other", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
		})
	}
	if n.ask(req); n.node.Image().ACLs().Len() != to {
		n.tb.Fatalf("%d ACLs, want %d", n.node.Image().ACLs().Len(), to)
	}
}
