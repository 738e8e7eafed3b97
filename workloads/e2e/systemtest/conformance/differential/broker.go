package differential

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance"
)

// Listeners of both brokers. On Plaintext the client may do everything. SASL is optional.
const (
	Plaintext = "PLAINTEXT"
	SASL      = "SASL"
)

// Node2 and Node3 stand for the listeners of a cluster's other nodes. Node 1 is its controller and every coordinator.
const (
	Node2 = "NODE2"
	Node3 = "NODE3"
)

// Broker maps the names of a broker's listeners to their addresses.
type Broker map[string]string

// client is a connection that is opened on demand, also after the broker has closed it.
type client struct {
	addr string
	conn net.Conn
}

// send returns a nil response if the broker closes the connection.
func (c *client) send(req kmsg.Request) (resp kmsg.Response, err error) {
	if c.conn == nil {
		if c.conn, err = net.Dial("tcp", c.addr); err != nil {
			return nil, err
		}
	}
	if resp, err = conformance.RoundTrip(c.conn, req); err == nil {
		return resp, nil
	}
	c.close()
	if errors.Is(err, conformance.ErrClosed) {
		return nil, nil
	}
	return nil, err
}

func (c *client) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// poll repeats a request until its response satisfies done.
func (c *client) poll(req kmsg.Request, done func(kmsg.Response) bool) error {
	const limit = 30 * time.Second
	start := time.Now()
	for pause := 200 * time.Microsecond; ; pause = min(2*pause, 100*time.Millisecond) {
		resp, err := c.send(req)
		if err != nil || (resp != nil && done(resp)) {
			return err
		}
		if time.Since(start) > limit {
			return fmt.Errorf("after %v, the response to %s is still %s", limit, describeRequest(req), Format(resp))
		}
		time.Sleep(pause)
	}
}

// metadataBarrier waits until Kafka's broker has applied the metadata changes that its controller has
// acknowledged. Kafka applies them asynchronously, so without the wait a request could find pawl with a new
// topic and Kafka without it.
//
// The barrier writes the next value of a counter to the metadata log, as a client quota, and polls until
// the broker returns that value. The log is applied in order, so the broker then has all earlier changes.
type metadataBarrier struct {
	clientID string // the client id whose quota holds the counter

	mu     sync.Mutex // held during a write and its read-back; guards client and finished
	client client
	// started counts the writes that have begun. It has its own lock, so that wait can read it during a
	// write. finished counts the writes that have ended. advance increments it before the write, but holds
	// mu until the end, so no other goroutine sees it early.
	startedMu         sync.Mutex
	started, finished int
}

// wait returns once the broker has applied all earlier metadata changes. That takes two writes,
// because Kafka serves a metadata image before its replicas and coordinators have applied it.
// Concurrent callers share the writes.
func (b *metadataBarrier) wait() error {
	b.startedMu.Lock()
	target := b.started + 2
	b.startedMu.Unlock()
	for {
		if done, err := b.advance(target); done || err != nil {
			return err
		}
	}
}

// advance writes the next counter value and waits until it can be read, unless target is already reached.
// It reports whether target writes have finished.
func (b *metadataBarrier) advance(target int) (done bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.finished >= target {
		return true, nil
	}
	b.startedMu.Lock()
	b.started++
	b.startedMu.Unlock()
	b.finished++

	value := float64(b.finished)
	resp, err := b.client.send(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: &b.clientID}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: value}},
	}}})
	if err != nil || !succeeded(resp) {
		return false, fmt.Errorf("writing the metadata barrier: %s: %v", Format(resp), err)
	}

	read := &kmsg.DescribeClientQuotasRequest{
		Components: []kmsg.DescribeClientQuotasRequestComponent{{EntityType: "client-id", Match: &b.clientID}},
	}
	err = b.client.poll(read, func(resp kmsg.Response) bool {
		entries := resp.(*kmsg.DescribeClientQuotasResponse).Entries
		return len(entries) == 1 && entries[0].Values[0].Value == value
	})
	return b.finished >= target, err
}

// changesMetadata has the APIs after which a sequence waits for the barrier.
var changesMetadata = map[kmsg.Key]bool{
	kmsg.CreateTopics:              true,
	kmsg.DeleteTopics:              true,
	kmsg.CreatePartitions:          true,
	kmsg.AlterConfigs:              true,
	kmsg.IncrementalAlterConfigs:   true,
	kmsg.CreateACLs:                true,
	kmsg.DeleteACLs:                true,
	kmsg.AlterClientQuotas:         true,
	kmsg.AlterUserSCRAMCredentials: true,
	kmsg.UpdateFeatures:            true,
}

// placeCoordinators waits for three nodes, and creates the internal topics with node 1 as their leader and node 2 as
// their follower.
func placeCoordinators(c *client) error {
	err := c.poll(&kmsg.MetadataRequest{Version: 1}, func(resp kmsg.Response) bool {
		return len(resp.(*kmsg.MetadataResponse).Brokers) == 3
	})
	if err != nil {
		return err
	}
	for _, name := range []string{"__consumer_offsets", "__transaction_state", "__share_group_state"} {
		req := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{assignedTopic(name, [][]int32{{1, 2}})}}
		err := c.poll(req, func(resp kmsg.Response) bool {
			return resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// loadCoordinators makes a broker create its internal topics, and waits until it has loaded them.
func loadCoordinators(c *client) error {
	const name = "warm-up"
	const transactionCoordinator, shareCoordinator = 1, 2 // values of CoordinatorType; the default is the group coordinator
	for _, req := range []kmsg.Request{
		&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: name},
		&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: name, CoordinatorType: transactionCoordinator},
		&kmsg.OffsetFetchRequest{Version: 7, Group: name},
		&kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1},
	} {
		if err := c.poll(req, succeeded); err != nil {
			return err
		}
	}
	shareKey := name + ":AAAAAAAAAAAAAAAAAAAAAQ:0" // group:topic id:partition
	findShare := &kmsg.FindCoordinatorRequest{Version: 6, CoordinatorKeys: []string{shareKey}, CoordinatorType: shareCoordinator}
	if err := c.poll(findShare, succeeded); err != nil {
		return err
	}
	// The share coordinator reports a topic as unknown only once it has loaded.
	unknown := []kmsg.ReadShareGroupStateSummaryRequestTopic{{
		TopicID:    [16]byte{0xab},
		Partitions: make([]kmsg.ReadShareGroupStateSummaryRequestTopicPartition, 1),
	}}
	err := c.poll(&kmsg.ReadShareGroupStateSummaryRequest{GroupID: name, Topics: unknown}, func(resp kmsg.Response) bool {
		return resp.(*kmsg.ReadShareGroupStateSummaryResponse).Topics[0].Partitions[0].ErrorCode == kerr.UnknownTopicOrPartition.Code
	})
	if err != nil {
		return err
	}
	// Only a transaction coordinator that has finished loading reports an id as not found.
	return c.poll(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{name}}, func(resp kmsg.Response) bool {
		return resp.(*kmsg.DescribeTransactionsResponse).TransactionStates[0].ErrorCode == kerr.TransactionalIDNotFound.Code
	})
}
