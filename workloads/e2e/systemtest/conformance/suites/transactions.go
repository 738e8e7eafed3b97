package suites

import (
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This suite runs two transactional producers against one topic, with either version of the
// transaction protocol. record_batches.go has the helpers that build, send and fetch batches.
//
// A d.Sequence is one seeded series of requests, unrelated to a producer's sequence numbers. It sends each request to
// two brokers, Apache Kafka and pawl, and compares their responses. d.Mostly returns its first value nine times in ten,
// and otherwise one of the rest. Repeating the first value among those makes the others rarer still.

func init() {
	register(d.Suite{Name: "transactions", Weight: 9, Run: runTransactions, Rules: transactionRules, Fields: map[string]d.Field{
		"DescribeTransactions.TransactionStates.StartTimestamp": {Convert: normalizeTimestamp},
	}})
}

// txnClient is a transactional producer that sometimes misbehaves.
type txnClient struct {
	s               *d.Sequence
	topic           d.Topic
	transactionalID string
	usesV2          bool  // it uses version 2 of the transaction protocol (KIP-890)
	producerID      int64 // the producer id, as Kafka assigned it
	epoch           int16
	nextSequence    [2]int32     // by partition, the next sequence number
	sentLowSequence [2]bool      // by partition, whether a batch was sent with a sequence below the next one
	acked           ackedBatches // sends batches and remembers those that were acknowledged
}

// runTransactions sends 100 random requests, and then writes markers as an administrator.
func runTransactions(s *d.Sequence) {
	topic := createLog(s, "t", 2, "compression.type="+d.Mostly(s, "producer", "zstd"))
	var clients []*txnClient
	for _, name := range []string{"a", "b"} {
		c := &txnClient{
			s:               s,
			topic:           topic,
			transactionalID: s.Name(name),
			usesV2:          s.Chance(50),
			producerID:      -1,
			epoch:           -1,
			acked:           ackedBatches{},
		}
		for c.producerID < 0 {
			c.initProducerID()
		}
		clients = append(clients, c)
	}
	// Abort open transactions. Otherwise their timeouts would write markers during other sequences.
	s.Cleanup(func() {
		for _, c := range clients {
			s.SendUncompared(&kmsg.InitProducerIDRequest{TransactionalID: &c.transactionalID, TransactionTimeoutMillis: 1000})
		}
	})
	for range 100 {
		c := d.Pick(s, clients...)
		roll := s.IntN(100)
		switch {
		case roll < 5:
			if !c.isOngoing() || s.Chance(10) { // the brokers differ on this during a transaction, so keep that case rare
				c.initProducerID()
			}
		case roll < 20:
			c.addPartitions()
		case roll < 42:
			c.produce()
		case roll < 49:
			c.addOffsets()
		case roll < 61:
			c.commitOffsets()
		case roll < 75:
			c.end()
		case roll < 81:
			c.describe()
		case roll < 87:
			c.list()
		case roll < 91:
			describeProducers(s, topic)
		case roll < 96:
			fetchAll(s, topic, int8(s.IntN(2)))
		default:
			c.readOffsets()
		}
	}
	// The markers come last, because the brokers often differ on them, which ends the sequence. After each,
	// compare the log at both isolation levels.
	for range 3 {
		d.Pick(s, clients...).writeMarker()
		fetchAll(s, topic, readUncommitted)
		fetchAll(s, topic, readCommitted)
	}
}

// randomIdentity returns the client's transactional id, producer id and epoch. In 8% of the calls, one of the
// three is wrong.
func (c *txnClient) randomIdentity() (id string, producer int64, epoch int16) {
	id = c.transactionalID
	producer = c.producerID
	epoch = c.epoch
	switch c.s.IntN(50) {
	case 0:
		id = d.Pick(c.s, "", c.s.Name("missing"))
	case 1:
		producer = d.Pick[int64](c.s, -1, 1<<60)
	case 2, 3:
		epoch += d.Pick[int16](c.s, -1, -1, 1, -2)
	}
	return id, producer, epoch
}

// randomVersion returns a random version of an API that suits the client's transaction protocol: firstOfVersion2
// or later for version 2 of the protocol, and otherwise one in [lowest, firstOfVersion2).
func (c *txnClient) randomVersion(key kmsg.Key, lowest, firstOfVersion2 int16) int16 {
	if c.usesV2 {
		return c.s.Version(key, firstOfVersion2)
	}
	return lowest + int16(c.s.IntN(int(firstOfVersion2-lowest)))
}

// awaitMarkers waits until the markers of the last transaction are written.
func (c *txnClient) awaitMarkers() {
	c.s.Await(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{c.transactionalID}}, func(resp kmsg.Response) bool {
		return !strings.HasPrefix(resp.(*kmsg.DescribeTransactionsResponse).TransactionStates[0].State, "Prepare")
	})
}

func (c *txnClient) isOngoing() bool {
	kafka, _ := c.s.SendUncompared(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{c.transactionalID}})
	return kafka.(*kmsg.DescribeTransactionsResponse).TransactionStates[0].State == "Ongoing"
}

// setProducer switches to a producer id and epoch from a response. A change resets the sequence numbers.
func (c *txnClient) setProducer(producer int64, epoch int16) {
	if producer != c.producerID || epoch != c.epoch {
		c.producerID = producer
		c.epoch = epoch
		c.nextSequence = [2]int32{}
	}
}

func (c *txnClient) initProducerID() {
	s := c.s
	req := d.New[kmsg.InitProducerIDRequest](c.s)
	// By default the timeout may be at most 900,000 ms.
	req.TransactionalID = new(d.Mostly(s, c.transactionalID, c.transactionalID, ""))
	req.TransactionTimeoutMillis = d.Mostly[int32](s, 600_000, 0, -1, 900_000, 900_001)
	if s.Chance(50) {
		_, req.ProducerID, req.ProducerEpoch = c.randomIdentity()
	}
	if resp := s.Send(req).(*kmsg.InitProducerIDResponse); resp.ErrorCode == 0 {
		c.setProducer(resp.ProducerID, resp.ProducerEpoch)
	}
	c.awaitMarkers()
}

// addPartitions sends an AddPartitionsToTxn. It sets both the top-level fields, for versions up to 3, and
// Transactions, for later ones.
func (c *txnClient) addPartitions() {
	s := c.s
	req := d.New[kmsg.AddPartitionsToTxnRequest](c.s)
	req.Version = c.randomVersion(kmsg.AddPartitionsToTxn, 0, 4)
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = c.randomIdentity()
	batched := kmsg.AddPartitionsToTxnRequestTransaction{
		TransactionalID: req.TransactionalID,
		ProducerID:      req.ProducerID,
		ProducerEpoch:   req.ProducerEpoch,
		VerifyOnly:      s.Chance(50),
	}
	t := randomTopicOrMissing(s, []d.Topic{c.topic})
	partitions := slices.Compact(d.RandomSlice(s, 1, 2, func() int32 { return randomPartitionOrInvalid(s, t) }))
	req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: t.Name, Partitions: partitions}}
	batched.Topics = []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: t.Name, Partitions: partitions}}
	req.Transactions = append(req.Transactions, batched)
	s.Send(req)
}

func (c *txnClient) produce() {
	s := c.s
	req := newProduce(c.s)
	t := batchTarget{c.topic, s.Int32N(2), newTestBatch(s)}
	header := &t.batch.header
	next := c.nextSequence[t.partition]
	id, producer, epoch := c.randomIdentity()
	if producer < 0 || epoch < 0 { // the produce suite has malformed batches
		return
	}
	req.Version = c.randomVersion(kmsg.Produce, 3, 12)
	req.TransactionID = d.Mostly(s, &id, &id, &id, nil)
	header.Attributes = transactionalFlag
	header.ProducerID = producer
	header.ProducerEpoch = epoch
	header.FirstSequence = d.Mostly(s, next, next, next+1, 0)
	// Kafka may remember a sequence that was too low and then reject the expected one. The special timeout
	// lets the rule unverified-sequence recognize that case.
	if header.FirstSequence < next {
		c.sentLowSequence[t.partition] = true
	} else if header.FirstSequence == next && c.sentLowSequence[t.partition] {
		req.TimeoutMillis = afterRewindTimeoutMillis
	}
	if ok := c.acked.send(s, req, t); ok {
		c.nextSequence[t.partition] = max(next, header.FirstSequence+header.NumRecords)
	}
}

func (c *txnClient) randomGroupID() string {
	return d.Mostly(c.s, c.transactionalID+"-group", c.transactionalID+"-group", "")
}

func (c *txnClient) addOffsets() {
	req := d.New[kmsg.AddOffsetsToTxnRequest](c.s)
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = c.randomIdentity()
	req.Group = c.randomGroupID()
	c.s.Send(req)
}

func (c *txnClient) commitOffsets() {
	s := c.s
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = c.randomIdentity()
	req.Version = c.randomVersion(kmsg.TxnOffsetCommit, 0, 5)
	req.Group = c.randomGroupID()
	req.Generation = d.Mostly[int32](s, -1, 0, 1)
	req.MemberID = d.Mostly(s, "", "nobody")
	req.InstanceID = d.Mostly(s, nil, new("instance"))
	t := randomTopicOrMissing(s, []d.Topic{c.topic})
	topic := kmsg.TxnOffsetCommitRequestTopic{Topic: t.Name, TopicID: t.ID}
	for _, i := range slices.Compact(d.RandomSlice(s, 1, 2, func() int32 { return randomPartitionOrInvalid(s, t) })) {
		topic.Partitions = append(topic.Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{
			Partition: i, Offset: d.Mostly(s, s.Int64N(100), -1, math.MaxInt64), LeaderEpoch: d.Pick[int32](s, -1, 0),
			Metadata: d.Mostly(s, new("m"), nil, new(strings.Repeat("m", 4097))),
		})
	}
	req.Topics = append(req.Topics, topic)
	s.Send(req)
}

// end commits or aborts the transaction, and sometimes repeats the request as a retry would. In version 2
// of the protocol, the response has the producer id and epoch for the next transaction.
func (c *txnClient) end() {
	req := &kmsg.EndTxnRequest{Version: c.randomVersion(kmsg.EndTxn, 0, 5), Commit: c.s.Chance(60)}
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = c.randomIdentity()
	for range d.Mostly(c.s, 1, 2) {
		if resp := c.s.Send(req).(*kmsg.EndTxnResponse); resp.ErrorCode == 0 && c.usesV2 {
			c.setProducer(resp.ProducerID, resp.ProducerEpoch)
		}
		c.awaitMarkers()
	}
}

func (c *txnClient) describe() {
	req := d.New[kmsg.DescribeTransactionsRequest](c.s)
	req.TransactionalIDs = d.RandomSlice(c.s, 0, 2, func() string { return d.Mostly(c.s, c.transactionalID, "", c.s.Name("missing")) })
	c.s.Send(req)
}

func (c *txnClient) list() {
	s := c.s
	req := d.New[kmsg.ListTransactionsRequest](c.s)
	req.StateFilters = d.RandomSlice(s, 0, 2, func() string {
		return d.Pick(s, "Empty", "Ongoing", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence", "ongoing", "")
	})
	req.ProducerIDFilters = d.RandomSlice(s, 0, 2, func() int64 { return d.Mostly(s, c.producerID, -1, 1<<60) })
	req.DurationFilterMillis = d.Mostly[int64](s, -1, -2, 1<<30, math.MaxInt64)
	req.TransactionalIDPattern = d.Pick(s, nil, new(d.Pick(s, "", c.transactionalID, s.Name(".*"), s.Name(""), "(")))
	s.Send(req)
}

// readOffsets compares the last stable offsets and the group's committed offsets.
func (c *txnClient) readOffsets() {
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition = c.s.Int32N(2)
	p.Timestamp = d.Pick[int64](c.s, -1, pastMillis+10)
	c.s.Send(&kmsg.ListOffsetsRequest{Version: c.s.Version(kmsg.ListOffsets, 2), ReplicaID: -1, IsolationLevel: readCommitted,
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: c.topic.Name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}})
	c.s.Send(&kmsg.OffsetFetchRequest{Version: 7, Group: c.transactionalID + "-group", RequireStable: c.s.Chance(50),
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: c.topic.Name, Partitions: []int32{0, 1}}}})
}

// writeMarker ends a transaction as an administrator does (KIP-664). The marker is usually an abort with
// coordinator epoch 0.
func (c *txnClient) writeMarker() {
	s := c.s
	req := d.New[kmsg.WriteTxnMarkersRequest](c.s)
	m := kmsg.WriteTxnMarkersRequestMarker{Committed: s.Chance(10), CoordinatorEpoch: d.Mostly[int32](s, 0, -1, 5)}
	_, m.ProducerID, m.ProducerEpoch = c.randomIdentity()
	t := randomTopicOrMissing(s, []d.Topic{c.topic})
	m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: t.Name, Partitions: []int32{randomPartitionOrInvalid(s, t)}}}
	req.Markers = append(req.Markers, m)
	s.Send(req)
}
