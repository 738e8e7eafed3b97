package httpproxy

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
)

const (
	noOffset     = -1
	leaveTimeout = 3 * time.Second
)

// consumer is a consumer instance: a consumer that an HTTP caller creates by name, and that the proxy keeps between
// requests. Its Kafka client keeps it in its group but consumes nothing on its own. Instead, poll fetches from the
// instance's positions, which move only when a response has been received or the caller seeks.
type consumer struct {
	consumerConfig
	key           consumerKey
	owner         string // see access.Caller.Owner
	proxy         *Proxy
	clientOptions []kgo.Opt // make the client act as the caller that created the instance

	// consumerTable sets these. ctx ends when the instance is removed.
	ctx    context.Context
	cancel context.CancelFunc
	expiry *time.Timer
	turn   chan struct{} // holds a value while a request uses the instance

	// These fields belong to the holder of turn.
	client       *kgo.Client // nil until it is needed
	closeClient  func()
	subscription subscription
	polls        int

	delivery delivery

	// mu guards the positions, which rebalances change in the background.
	mu        sync.Mutex
	positions map[topicPartition]*position // of the assigned partitions
}

// position is where an instance continues in a partition. Each assignment of the partition has a new one.
type position struct {
	offset      int64 // or noOffset until it has been looked up
	topicID     metadata.TopicID
	uncommitted bool // offset has changed since the last commit
}

func newConsumer(p *Proxy, caller access.Caller, group string, cfg consumerConfig) *consumer {
	return &consumer{
		consumerConfig: cfg, key: consumerKey{caller.Principal, group, cfg.name}, proxy: p, clientOptions: caller.ClientOptions(),
		owner: caller.Owner(), turn: make(chan struct{}, 1), positions: map[topicPartition]*position{},
	}
}

// connect creates the client, unless there is one.
func (c *consumer) connect(options ...kgo.Opt) error {
	if c.client != nil {
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	client, err := kgo.NewClient(slices.Concat(c.clientOptions, options, []kgo.Opt{kgo.WithContext(ctx)})...)
	if err != nil {
		cancel()
		return err
	}
	c.client = client
	c.closeClient = func() {
		// Close leaves the group, which takes long without a coordinator. The session then expires instead.
		timer := time.AfterFunc(leaveTimeout, cancel)
		client.Close()
		timer.Stop()
		cancel()
	}
	return nil
}

// disconnect drops the subscription or assignment without committing, and leaves the group.
func (c *consumer) disconnect() {
	c.dropPositions() // first, so that leaving finds nothing to commit
	if c.client != nil {
		c.closeClient()
	}
	c.dropPositions() // again, since a rebalance may have assigned partitions meanwhile
	c.client, c.subscription = nil, subscription{}
}

func (c *consumer) dropPositions() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.positions)
}

// addPartitions assigns partitions. Those that are already assigned keep their positions.
func (c *consumer) addPartitions(partitions map[string][]int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for topic, indexes := range partitions {
		for _, index := range indexes {
			if tp := (topicPartition{Topic: topic, Partition: index}); c.positions[tp] == nil {
				c.positions[tp] = &position{offset: noOffset}
			}
		}
	}
}

func (c *consumer) removePartitions(partitions map[string][]int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for topic, indexes := range partitions {
		for _, index := range indexes {
			delete(c.positions, topicPartition{Topic: topic, Partition: index})
		}
	}
}

// assigned returns the positions of the assigned partitions. Read them with get, and change them with move.
func (c *consumer) assigned() map[topicPartition]*position {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.positions)
}

func (c *consumer) get(p *position) position {
	c.mu.Lock()
	defer c.mu.Unlock()
	return *p
}

// move sets a position. That has no effect if its partition has been revoked, since p is then no longer in c.positions.
func (c *consumer) move(p *position, topicID metadata.TopicID, offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.offset != offset || p.topicID != topicID {
		*p = position{offset: offset, topicID: topicID, uncommitted: true}
	}
}

// markCommitted records that an offset is the group's committed one.
func (c *consumer) markCommitted(p *position, offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.offset == offset {
		p.uncommitted = false
	}
}
