package actor

import (
	"maps"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/workloads"
)

const topicResource = kmsg.ConfigResourceTypeTopic

// createTopic stores a unique number, the token, in a topic config, as setConfig does. getConfig thus shows which
// write it has read.
func (a *Actor) createTopic(op workloads.CreateTopic) workloads.Result {
	topic := a.cfg.Topic
	topic.Name = op.Topic
	topic.Configs = maps.Clone(topic.Configs)
	topic.Configs[workloads.TokenConfig] = strconv.FormatUint(uint64(op.Token), 10)
	return a.changeTopic(topic.Request(), kafka.CodeTopicExists)
}

func (a *Actor) setConfig(op workloads.SetConfig) workloads.Result {
	configs := map[string]string{workloads.TokenConfig: strconv.FormatUint(uint64(op.Token), 10)}
	return a.changeTopic(kafka.AlterConfigsRequest(topicResource, op.Topic, configs), kafka.CodeUnknownTopic)
}

// changeTopic sends a topic change to a random node, which the history records.
//
// The history records whether the topic existed before the operation (Result.There). noEffectCode is the error that
// reveals this too, and so is a valid result: TOPIC_ALREADY_EXISTS for a creation, and otherwise
// UNKNOWN_TOPIC_OR_PARTITION.
func (a *Actor) changeTopic(req kmsg.Request, noEffectCode int16) workloads.Result {
	isCreation := noEffectCode == kafka.CodeTopicExists
	node := a.client.Rand.IntN(a.client.Conns.Nodes())
	resp, err := a.client.SendToNode(node, req)
	if err != nil {
		return unanswered(err)
	}
	errorCode := kafka.ErrorCode(resp)
	if r, ok := resp.(*kmsg.DeleteTopicsResponse); ok && len(r.Topics) != 1 { // the session checks the other APIs
		a.client.Conns.Violate("response does not match the requested topics")
	}
	switch {
	case errorCode == 0:
		return workloads.Result{Outcome: history.OK, There: !isCreation, Via: a.responseSource(node)}
	case errorCode == noEffectCode:
		return workloads.Result{Outcome: history.OK, There: isCreation, Via: a.responseSource(node)}
	case errorCode == kafka.CodeTimedOut || errorCode == kafka.CodeUnknownServer:
		return unknown(kafka.CodeName(errorCode))
	default:
		return failed(kafka.CodeName(errorCode))
	}
}

// responseSource returns the history.Operation.Via of a node's response, which tells the checker whose possibly
// stale metadata it came from. In a cluster of one node the metadata is never stale, so the response must
// be linearizable (AsOfNow).
func (a *Actor) responseSource(node int) int32 {
	if a.client.Conns.Nodes() == 1 {
		return history.AsOfNow
	}
	return int32(node)
}

// getConfig reads a topic's token from a random node. The token is 0 if the topic does not exist. op.Now
// demands that the response is not stale.
func (a *Actor) getConfig(op workloads.GetConfig) workloads.Result {
	resource := kmsg.DescribeConfigsRequestResource{ResourceType: topicResource, ResourceName: op.Topic}
	resource.ConfigNames = []string{workloads.TokenConfig}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = append(req.Resources, resource)
	node := a.client.Rand.IntN(a.client.Conns.Nodes())
	resp, err := a.client.SendToNode(node, req)
	if err != nil {
		return failed(err.Error())
	}
	r := resp.(*kmsg.DescribeConfigsResponse)
	if len(r.Resources) != 1 {
		a.client.Conns.Violate("DescribeConfigs response does not match the requested topics")
		return failed("wrong topics")
	}
	result := workloads.Result{Outcome: history.OK, Via: a.responseSource(node)}
	if op.Now {
		result.Via = history.AsOfNow
	}
	got := &r.Resources[0]
	switch {
	case got.ErrorCode == kafka.CodeUnknownTopic:
		return result
	case got.ErrorCode != 0:
		return failed(kafka.CodeName(got.ErrorCode))
	case len(got.Configs) != 1 || got.Configs[0].Value == nil:
		a.client.Conns.Violate("DescribeConfigs omits a requested item")
		return failed("no value")
	default:
		token, err := strconv.ParseUint(*got.Configs[0].Value, 10, 64)
		if err != nil {
			a.client.Conns.Violate("DescribeConfigs: " + err.Error())
		}
		result.Token = history.Value(token)
		return result
	}
}
