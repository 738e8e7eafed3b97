package operator

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/storage/record"
)

type topicID = [16]byte

// entry is a record at its place in a topic. Its value is unique, except in copies.
type entry struct {
	partition  int32
	offset     int64
	key, value string
	millis     int64
}

// ack is an acknowledged record.
type ack struct {
	kclient.Route
	entry
}

// producers writes to a site, and collects the acknowledgements. It is safe for concurrent use.
type producers struct {
	site              *site
	transactionMillis int32  // the timeout, if it is not 0
	beforeEndTxn      func() // if set, it runs while a transaction is open

	mu       sync.Mutex
	count    int
	acks     []ack
	issued   map[record.ProducerID]bool
	reissued []record.ProducerID
}

func (p *producers) newRecord(to kclient.Route, at time.Time) ack {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count++
	const keys = 7
	return ack{to, entry{partition: to.Partition, key: fmt.Sprint("k", p.count%keys), value: fmt.Sprint("v", p.count), millis: at.UnixMilli()}}
}

// send makes one attempt with acks=all, and sets the record's offset.
func (p *producers) send(r *ack, options record.Options, transactionalID *string) error {
	var value []byte // an empty one stands for a tombstone
	batch := record.NewBuilder().Append(record.Timestamp(r.millis), []byte(r.key), append(value, r.value...)).Build(options)
	resp, err := kclient.Send[*kmsg.ProduceResponse](p.site.client(), r.Leader, &kmsg.ProduceRequest{
		Acks: -1, TimeoutMillis: int32(requestTimeout.Milliseconds() / 2), TransactionID: transactionalID,
		Topics: []kmsg.ProduceRequestTopic{{TopicID: r.TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: r.Partition, Records: batch}}}},
	})
	if err != nil {
		return err
	}
	result := resp.Topics[0].Partitions[0]
	r.offset = result.BaseOffset
	return kclient.BrokerError(result.ErrorCode, result.ErrorMessage)
}

// write produces a record without idempotence, with a value of at least valueBytes.
func (p *producers) write(to kclient.Route, at time.Time, valueBytes int) error {
	r := p.newRecord(to, at)
	r.value += strings.Repeat(".", valueBytes)
	err := p.send(&r, record.Options{}, nil)
	if err == nil {
		p.acknowledge(r)
	}
	return err
}

func (p *producers) acknowledge(acks ...ack) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.acks = append(p.acks, acks...)
}

// drain returns the acknowledgements since its last call, and all producer ids that were issued twice.
func (p *producers) drain() (acks []ack, reissued []record.ProducerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	acks, p.acks = p.acks, nil
	return acks, p.reissued
}

func (p *producers) initProducer(node int32, transactionalID *string) (*record.Producer, error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = transactionalID, cmp.Or(p.transactionMillis, 15_000)
	resp, err := kclient.Send[*kmsg.InitProducerIDResponse](p.site.client(), node, req)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	id := record.ProducerID(resp.ProducerID)
	if transactionalID == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.issued[id] {
			p.reissued = append(p.reissued, id)
		}
		p.issued[id] = true
	}
	return &record.Producer{ID: id, Epoch: record.ProducerEpoch(resp.ProducerEpoch)}, nil
}

// live writes to partition 0 of a topic until stop is closed, like an idempotent client with default settings: it
// retries its batch, and its Metadata requests may create the topic.
func (p *producers) live(topic string, autoCreate bool, stop <-chan struct{}) {
	var producer *record.Producer
	var pending *ack
	var current topicID
	for {
		select {
		case <-stop:
			return
		case <-time.After(700 * time.Millisecond):
		}
		resp, err := kclient.Send[*kmsg.MetadataResponse](p.site.client(), kclient.AnyNode,
			&kmsg.MetadataRequest{AllowAutoTopicCreation: autoCreate, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}})
		if err != nil || resp.Topics[0].ErrorCode != 0 {
			continue
		}
		route := kclient.NewTopic(resp.Topics[0]).Route(0)
		if producer == nil || route.TopicID != current {
			if producer, err = p.initProducer(kclient.AnyNode, nil); err != nil {
				continue
			}
			current, pending = route.TopicID, nil
		}
		if pending == nil {
			pending = new(p.newRecord(route, time.Now()))
		}
		pending.Route = route
		switch err := p.send(pending, record.Options{Producer: producer}, nil); {
		case err == nil:
			p.acknowledge(*pending)
			pending = nil
			producer.BaseSequence++
		case errors.Is(err, kerr.OutOfOrderSequenceNumber), errors.Is(err, kerr.UnknownProducerID):
			producer = nil
		}
	}
}

// The ways in which transact ends.
const commit, abort, leaveOpen = "commit", "abort", "leave open"

// transact writes a record to each route in a transaction. The value of one that must never be read begins with "aborted".
func (p *producers) transact(id string, routes []kclient.Route, end string) error {
	const transactionCoordinator = 1
	c := p.site.client()
	return c.At(kclient.CoordinatorKey{Type: transactionCoordinator, Name: id}, func(coordinator int32) error {
		producer, err := p.initProducer(coordinator, &id)
		if err != nil {
			return err
		}
		var written []ack
		for _, route := range routes {
			r := p.newRecord(route, time.Now())
			if end != commit {
				r.value = abortedPrefix + r.value
			}
			if err := p.send(&r, record.Options{Producer: producer, Transactional: true}, &id); err != nil {
				return err
			}
			written = append(written, r)
		}
		if p.beforeEndTxn != nil {
			p.beforeEndTxn()
		}
		if end == leaveOpen {
			return nil
		}
		resp, err := kclient.Send[*kmsg.EndTxnResponse](c, coordinator,
			&kmsg.EndTxnRequest{TransactionalID: id, ProducerID: int64(producer.ID), ProducerEpoch: int16(producer.Epoch), Commit: end == commit})
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err == nil && end == commit {
			p.acknowledge(written...)
		}
		return err
	})
}

const (
	abortedPrefix = "aborted-"
	deletedPrefix = "deleted-" // of a key that gets a tombstone, which may come and go between two observations
)
