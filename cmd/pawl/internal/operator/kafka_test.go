package operator

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
)

// kafka returns a command that sends one of Kafka's admin requests instead. code finds the error in the response.
func kafka[Resp kmsg.Response](w *world, like command, node int32, req kmsg.Request, code func(Resp) (int16, *string)) command {
	like.requestName = kmsg.NameForKey(req.Key())
	like.request = func() error {
		resp, err := kclient.Send[Resp](w.site.client(), node, req)
		if err != nil {
			return err
		}
		return kclient.BrokerError(code(resp))
	}
	return like
}

const adminTimeoutMillis = 800

var kafkaGenerators = []generator{
	{name: "DeleteTopics", weight: 1, draw: func(w *world) command {
		t := w.topic()
		return kafka(w, pawl(isDeleted(t), "topic delete %s", t.name), kclient.AnyNode,
			&kmsg.DeleteTopicsRequest{TopicNames: []string{t.name}, TimeoutMillis: adminTimeoutMillis},
			func(r *kmsg.DeleteTopicsResponse) (int16, *string) {
				return r.Topics[0].ErrorCode, r.Topics[0].ErrorMessage
			})
	}},
	{name: "DeleteRecords", weight: 1, draw: func(w *world) command {
		t := w.topic()
		p := pick(w, t.partitions...)
		before := w.rand.Int64N(p.end + 1)
		return kafka(w, pawl(isTrimmed(t, p.Partition, before), "topic trim %s --partition %d --before %d", t.name, p.Partition, before), p.Leader,
			&kmsg.DeleteRecordsRequest{TimeoutMillis: adminTimeoutMillis, Topics: []kmsg.DeleteRecordsRequestTopic{
				{Topic: t.name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: p.Partition, Offset: before}}}}},
			func(r *kmsg.DeleteRecordsResponse) (int16, *string) { return r.Topics[0].Partitions[0].ErrorCode, nil })
	}},
	{name: "AlterConfigs", weight: 3, draw: func(w *world) command { // which resets every setting that it omits
		t := w.topic()
		changes := append(w.topicSettings(t), "segment.ms=2000")
		resource := kmsg.AlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.name}
		for _, change := range changes {
			name, value, _ := strings.Cut(change, "=")
			resource.Configs = append(resource.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: name, Value: &value})
		}
		return kafka(w, pawl(hasSettings(t, changes), "topic config %s --set %s", t.name, strings.Join(changes, " --set ")), kclient.AnyNode,
			&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{resource}},
			func(r *kmsg.AlterConfigsResponse) (int16, *string) {
				return r.Resources[0].ErrorCode, r.Resources[0].ErrorMessage
			})
	}},
	{name: "AlterPartitionReassignments", weight: 3, draw: func(w *world) command {
		p := w.partition()
		to := w.assignment(p)
		req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{
			{Topic: p.Topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: p.Partition, Replicas: to}}}}
		return kafka(w, pawl(nil, "cluster move %s %d --to %s --no-wait", p.Topic, p.Partition, joinIDs(to)), kclient.AnyNode, req,
			func(r *kmsg.AlterPartitionAssignmentsResponse) (int16, *string) {
				if r.ErrorCode != 0 {
					return r.ErrorCode, r.ErrorMessage
				}
				return r.Topics[0].Partitions[0].ErrorCode, r.Topics[0].Partitions[0].ErrorMessage
			})
	}},
	{name: "CreatePartitions", weight: 1, draw: func(w *world) command {
		t := w.topic()
		count := len(t.partitions) + 1
		return kafka(w, pawl(hasPartitions(t, count), "topic add-partitions %s 1", t.name), kclient.AnyNode,
			&kmsg.CreatePartitionsRequest{TimeoutMillis: adminTimeoutMillis, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: t.name, Count: int32(count)}}},
			func(r *kmsg.CreatePartitionsResponse) (int16, *string) {
				return r.Topics[0].ErrorCode, r.Topics[0].ErrorMessage
			})
	}},
	{name: "UnregisterBroker", weight: 1, draw: func(w *world) command {
		n := w.node()
		return kafka(w, pawl(nil, "cluster unregister %d", n.id), kclient.AnyNode, &kmsg.UnregisterBrokerRequest{BrokerID: n.id},
			func(r *kmsg.UnregisterBrokerResponse) (int16, *string) { return r.ErrorCode, r.ErrorMessage })
	}},
	{name: "throttle", weight: 3, do: func(w *world) { // as kafka-reassign-partitions does
		t := w.topic()
		w.run(pawl(nil, "cluster config --set %s=%d", throttleSetting, pick(w, 1, 100)))
		w.run(pawl(nil, "topic config %s --set %s", t.name, "follower.replication.throttled.replicas=*"))
		w.throttled = true
	}},
}

const throttleSetting = "follower.replication.throttled.rate"
