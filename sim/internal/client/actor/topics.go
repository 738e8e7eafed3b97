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

// runTopicOp makes a single attempt at a topic operation. It picks the node itself, so that the history can
// record which one responded. CreateTopic and SetConfig store a unique number, the token, in a topic
// config, so that GetConfig shows which write it has read.
func (a *Actor) runTopicOp(op workloads.Op) {
	switch op := op.(type) {
	case workloads.CreateTopic:
		a.createTopic(op)
	case workloads.DeleteTopic:
		a.changeTopic(kafka.DeleteTopicRequest(op.Topic), kafka.CodeUnknownTopic)
	case workloads.SetConfig:
		a.setConfig(op)
	case workloads.GetConfig:
		a.getConfig(op)
	}
}

func (a *Actor) createTopic(op workloads.CreateTopic) {
	topic := a.cfg.Topic
	topic.Name = op.Topic
	topic.Configs = maps.Clone(topic.Configs)
	topic.Configs[workloads.TokenConfig] = strconv.FormatUint(uint64(op.Token), 10)
	a.changeTopic(topic.Request(), kafka.CodeTopicExists)
}

func (a *Actor) setConfig(op workloads.SetConfig) {
	config := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	config.Name, config.Value = workloads.TokenConfig, kmsg.StringPtr(strconv.FormatUint(uint64(op.Token), 10))
	resource := kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = topicResource, op.Topic
	resource.Configs = append(resource.Configs, config)
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, resource)
	a.changeTopic(req, kafka.CodeUnknownTopic)
}

// topicErrorCode returns the error code of a topic change, or false if the response is not about exactly one topic.
func topicErrorCode(resp kmsg.Response) (code int16, ok bool) {
	switch r := resp.(type) {
	case *kmsg.CreateTopicsResponse:
		if len(r.Topics) == 1 {
			return r.Topics[0].ErrorCode, true
		}
	case *kmsg.DeleteTopicsResponse:
		if len(r.Topics) == 1 {
			return r.Topics[0].ErrorCode, true
		}
	case *kmsg.IncrementalAlterConfigsResponse:
		if len(r.Resources) == 1 {
			return r.Resources[0].ErrorCode, true
		}
	}
	return 0, false
}

// changeTopic sends a topic change to a random node and ends the operation.
//
// The history records whether the topic existed before the operation (Result.There). noEffectCode is the error that
// reveals this too, and so is a valid result: TOPIC_ALREADY_EXISTS for a creation, and otherwise
// UNKNOWN_TOPIC_OR_PARTITION.
func (a *Actor) changeTopic(req kmsg.Request, noEffectCode int16) {
	isCreation := noEffectCode == kafka.CodeTopicExists
	node := a.rng.IntN(a.cluster.Nodes())
	a.cluster.SendToNode(node, req, a.onWriteResponse(func(resp kmsg.Response) {
		errorCode, ok := topicErrorCode(resp)
		if !ok {
			a.cluster.Violate("response does not match the requested topics")
		}
		switch {
		case errorCode == 0:
			a.finish(workloads.Result{Outcome: history.OK, There: !isCreation, Via: a.responseSource(node)})
		case errorCode == noEffectCode:
			a.finish(workloads.Result{Outcome: history.OK, There: isCreation, Via: a.responseSource(node)})
		case errorCode == kafka.CodeTimedOut || errorCode == kafka.CodeUnknownServer:
			a.finish(workloads.Result{Outcome: history.Unknown, Note: kafka.CodeName(errorCode)})
		default:
			a.fail(kafka.CodeName(errorCode))
		}
	}))
}

// responseSource returns the history.Operation.Via of a node's response, which tells the checker whose possibly
// stale metadata it came from. In a cluster of one node the metadata is never stale, so the response must
// be linearizable (AsOfNow).
func (a *Actor) responseSource(node int) int32 {
	if a.cluster.Nodes() == 1 {
		return history.AsOfNow
	}
	return int32(node)
}

// getConfig reads a topic's token from a random node. The token is 0 if the topic does not exist. op.Now
// demands that the response is not stale.
func (a *Actor) getConfig(op workloads.GetConfig) {
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = topicResource, op.Topic
	resource.ConfigNames = []string{workloads.TokenConfig}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = append(req.Resources, resource)
	node := a.rng.IntN(a.cluster.Nodes())
	a.cluster.SendToNode(node, req, func(resp kmsg.Response, err error) {
		switch {
		case a.op == nil: // abandoned
			return
		case err != nil:
			a.fail(err.Error())
			return
		}
		r := resp.(*kmsg.DescribeConfigsResponse)
		if len(r.Resources) != 1 {
			a.cluster.Violate("DescribeConfigs response does not match the requested topics")
			a.fail("wrong topics")
			return
		}
		result := workloads.Result{Outcome: history.OK, Via: a.responseSource(node)}
		if op.Now {
			result.Via = history.AsOfNow
		}
		got := &r.Resources[0]
		switch {
		case got.ErrorCode == kafka.CodeUnknownTopic:
			a.finish(result)
		case got.ErrorCode != 0:
			a.fail(kafka.CodeName(got.ErrorCode))
		case len(got.Configs) != 1 || got.Configs[0].Value == nil:
			a.cluster.Violate("DescribeConfigs omits a requested item")
			a.fail("no value")
		default:
			token, err := strconv.ParseUint(*got.Configs[0].Value, 10, 64)
			if err != nil {
				a.cluster.Violate("DescribeConfigs: " + err.Error())
			}
			result.Token = history.Value(token)
			a.finish(result)
		}
	})
}
