package load

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/franz"
)

// partitionStep is how many partitions one request adds to a large topic. It is safely below the
// controller's limit of 10,000 metadata records per operation.
const partitionStep = 5000

// CreateTopic creates the load's topic, and returns once every partition has a
// leader. A topic that exists already is left as it is. One that is too large for a
// single request is grown in steps.
func CreateTopic(ctx context.Context, cfg Config) error {
	err := createTopic(ctx, cfg, max(cfg.Partitions, 1))
	grown := false
	// The controller rejects too many partitions in one request with POLICY_VIOLATION.
	if errors.Is(err, kerr.PolicyViolation) && cfg.Partitions > partitionStep {
		err = createTopic(ctx, cfg, partitionStep)
		for n := partitionStep; n < cfg.Partitions && err == nil; n += partitionStep {
			err = addPartitions(ctx, cfg, min(n+partitionStep, cfg.Partitions))
		}
		grown = err == nil
	}
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("create topic %s: %w", cfg.Topic, err)
	}
	for {
		// awaitLeaders waits until every partition has a leader, and returns ErrConfig if the topic has too few
		// partitions. After growing the topic, that only shows that the broker's metadata is behind, so
		// retry. Any other result is final.
		if _, err := awaitLeaders(ctx, cfg); !grown || !errors.Is(err, ErrConfig) {
			return err
		}
		if err := franz.Sleep(ctx, retryBackoff); err != nil {
			return err
		}
	}
}

func createTopic(ctx context.Context, cfg Config, partitions int) error {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Version = createVersion
	request.TimeoutMillis = 30_000
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic = cfg.Topic
	topic.NumPartitions = int32(partitions)
	topic.ReplicationFactor = int16(max(cfg.Replication, 1))
	request.Topics = append(request.Topics, topic)
	return retryRequest(ctx, cfg, request, func(r kmsg.Response) int16 { return r.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode })
}

func addPartitions(ctx context.Context, cfg Config, partitions int) error {
	request := kmsg.NewPtrCreatePartitionsRequest()
	request.TimeoutMillis = 30_000
	request.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: cfg.Topic, Count: int32(partitions)}}
	return retryRequest(ctx, cfg, request, func(r kmsg.Response) int16 { return r.(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode })
}

// retryRequest repeats a request while its response has a retriable error. code extracts the error code.
func retryRequest(ctx context.Context, cfg Config, request kmsg.Request, code func(kmsg.Response) int16) error {
	for {
		response, err := roundTripAny(ctx, cfg, request)
		if err != nil {
			return err
		}
		if err := kerr.ErrorForCode(code(response)); !kerr.IsRetriable(err) {
			return err
		}
		if err := franz.Sleep(ctx, retryBackoff); err != nil {
			return err
		}
	}
}
