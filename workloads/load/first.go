package load

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/franz"
)

// startupRetryBackoff is the delay between the attempts of ProduceFirstRecord. It is short enough not to
// distort a measurement of startup time.
const startupRetryBackoff = 200 * time.Microsecond

// ProduceFirstRecord returns once a broker that may still be starting has created a topic
// and acknowledged one record in it, acks=all.
func ProduceFirstRecord(ctx context.Context, addr, topic string) error {
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Version = createVersion
	create.TimeoutMillis = 30_000
	spec := kmsg.NewCreateTopicsRequestTopic()
	spec.Topic = topic
	spec.NumPartitions = 1
	spec.ReplicationFactor = 1
	create.Topics = append(create.Topics, spec)
	produce := produceRequest(Config{Topic: topic, Acks: -1}, encodeBatch(1, 100, time.Now().UnixMilli()), 0)

	createCode := func(r kmsg.Response) int16 {
		code := r.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode
		if code == kerr.TopicAlreadyExists.Code { // counts as success
			return 0
		}
		return code
	}
	if err := retryDuringStartup(ctx, addr, create, createCode); err != nil {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}

	produceCode := func(r kmsg.Response) int16 {
		return r.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
	}
	if err := retryDuringStartup(ctx, addr, produce, produceCode); err != nil {
		return fmt.Errorf("produce to %s: %w", topic, err)
	}
	return nil
}

// retryDuringStartup repeats a request while the connection is refused or the response has a retriable
// error. code extracts the error code.
func retryDuringStartup(ctx context.Context, addr string, request kmsg.Request, code func(kmsg.Response) int16) error {
	for {
		response, err := roundTripAny(ctx, Config{Brokers: []string{addr}}, request)
		if err == nil {
			err = kerr.ErrorForCode(code(response))
		}
		switch {
		case err == nil:
			return nil
		case !errors.Is(err, syscall.ECONNREFUSED) && !kerr.IsRetriable(err):
			return err
		}
		if ended := franz.Sleep(ctx, startupRetryBackoff); ended != nil {
			return fmt.Errorf("%w: last error: %w", ended, err)
		}
	}
}

// AwaitBrokers waits until the broker at addr, which may still be starting, lists at least the given number
// of brokers, and all of them accept connections.
func AwaitBrokers(ctx context.Context, addr string, brokers int) error {
	request := kmsg.NewPtrMetadataRequest()
	request.Version = metadataVersion
	request.Topics = []kmsg.MetadataRequestTopic{}
	for {
		response, err := roundTripAny(ctx, Config{Brokers: []string{addr}}, request)
		if err == nil {
			known := response.(*kmsg.MetadataResponse).Brokers
			err = dialAll(ctx, known)
			if err == nil && len(known) >= brokers {
				return nil
			}
		}
		if err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
			return err
		}
		if err := franz.Sleep(ctx, retryBackoff); err != nil {
			return err
		}
	}
}

func dialAll(ctx context.Context, brokers []kmsg.MetadataResponseBroker) error {
	for _, b := range brokers {
		var d net.Dialer
		sock, err := d.DialContext(ctx, "tcp", net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
		if err != nil {
			return err
		}
		sock.Close()
	}
	return nil
}
