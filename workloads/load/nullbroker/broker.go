// Package nullbroker is the benchmark baseline: a minimal Kafka-protocol server
// whose modes add one cost at a time. It has no ISR, leader epochs, recovery or
// retention, and shows what the machine and the protocol allow.
//
// In a cluster, the broker that receives a produce copies it to all others and
// waits for their responses.
//
// It implements what package load and franz-go need: ApiVersions, Metadata, Produce,
// Fetch, ListOffsets, CreateTopics and InitProducerId.
package nullbroker

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
)

// Mode is how much work the broker does for a request.
type Mode string

// The modes. Each does what the one before it does, and one thing more.
const (
	Null     Mode = "null"     // read the frame, count records, respond
	CRC      Mode = "crc"      // and check the CRC of every batch
	Write    Mode = "write"    // and write to a file per partition; fetches read it and copy
	Sendfile Mode = "sendfile" // as write, but fetches are sent by sendfile(2)
	Fsync    Mode = "fsync"    // as sendfile, and fdatasync before responding; concurrent writes share one
)

// Modes lists every mode, cheapest first.
var Modes = []Mode{Null, CRC, Write, Sendfile, Fsync}

// ErrMode means that a mode name is unknown.
var ErrMode = errors.New("unknown mode")

// ParseMode returns the mode of that name, or ErrMode.
func ParseMode(name string) (Mode, error) {
	for _, m := range Modes {
		if string(m) == name {
			return m, nil
		}
	}
	return "", fmt.Errorf("%w %q, want one of %v", ErrMode, name, Modes)
}

func (m Mode) checksCRC() bool     { return m != Null }
func (m Mode) storesRecords() bool { return m != Null && m != CRC }
func (m Mode) syncs() bool         { return m == Fsync }
func (m Mode) copiesFetches() bool { return m == Write }

// Config configures a Broker.
type Config struct {
	Mode Mode
	// Dir is where partition files go. It must exist, and is not cleaned up. The
	// modes null and crc need none.
	Dir string
	// Partitions is the partition count of automatically created topics.
	Partitions int
	// Cluster lists the host:port of every broker, and Self is this broker's index in it. A single
	// broker leaves Cluster empty.
	Cluster []string
	Self    int
}

// Broker serves one listener.
type Broker struct {
	cfg            Config
	listener       net.Listener
	appended       notifier       // signals new data to waiting fetches
	syncs          atomic.Int64   // number of fdatasync calls
	lastProducerID atomic.Int64   // the last producer id handed out
	goroutines     sync.WaitGroup // the accept loop and the connections' goroutines

	mu     sync.Mutex
	topics map[string]*topic
	conns  map[net.Conn]struct{}
	closed bool
}

// Start listens on addr (host:port, port 0 for a free one) and serves until
// Close.
func Start(addr string, cfg Config) (*Broker, error) {
	if _, err := ParseMode(string(cfg.Mode)); err != nil {
		return nil, err
	}
	if cfg.Mode.storesRecords() && cfg.Dir == "" {
		return nil, fmt.Errorf("mode %s needs a directory", cfg.Mode)
	}
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	b := &Broker{cfg: cfg, listener: listener, topics: map[string]*topic{}, conns: map[net.Conn]struct{}{}}
	b.cfg.Partitions = max(cfg.Partitions, 1)
	b.goroutines.Go(b.accept)
	return b, nil
}

// Addr is where the broker listens, host:port.
func (b *Broker) Addr() string { return b.listener.Addr().String() }

// brokerAddrs returns the addresses of all brokers. Broker i+1 is at index i.
func (b *Broker) brokerAddrs() []string {
	if len(b.cfg.Cluster) > 0 {
		return b.cfg.Cluster
	}
	return []string{b.Addr()}
}

// Syncs is how many times the broker has called fdatasync.
func (b *Broker) Syncs() int64 { return b.syncs.Load() }

// Close closes all connections, waits for their goroutines and closes the partition files.
func (b *Broker) Close() error {
	b.mu.Lock()
	b.closed = true
	err := b.listener.Close()
	for c := range b.conns {
		c.Close()
	}
	b.mu.Unlock()
	b.appended.notify() // wakes waiting fetches, which then see that the broker is closing
	b.goroutines.Wait()
	for _, t := range b.topics {
		for i := range t.partitions {
			t.partitions[i].close()
		}
	}
	return err
}

func (b *Broker) accept() {
	for {
		c, err := b.listener.Accept()
		if err != nil {
			return
		}
		b.mu.Lock()
		if b.closed {
			b.mu.Unlock()
			c.Close()
			return
		}
		b.conns[c] = struct{}{}
		b.mu.Unlock()
		b.goroutines.Go(func() {
			newConn(b, c.(*net.TCPConn)).serve()
			c.Close()
			b.mu.Lock()
			delete(b.conns, c)
			b.mu.Unlock()
		})
	}
}

func (b *Broker) isClosed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.closed
}

// lookupTopic returns the topic of that name, or creates it with that many
// partitions. With create false it may return nil.
func (b *Broker) lookupTopic(name string, partitions int, create bool) (t *topic, created bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	t = b.topics[name]
	if t != nil || !create {
		return t, false
	}
	t = &topic{name: name, partitions: make([]partition, partitions)}
	for i := range t.partitions {
		t.partitions[i].init(b, name, i)
	}
	b.topics[name] = t
	return t, true
}

func (b *Broker) topicNames() (names []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for name := range b.topics {
		names = append(names, name)
	}
	return names
}

type topic struct {
	name       string
	partitions []partition
}

// partition returns partition i, or nil if the topic has none. A nil topic has
// no partitions.
func (t *topic) partition(i int32) *partition {
	if t == nil || i < 0 || int(i) >= len(t.partitions) {
		return nil
	}
	return &t.partitions[i]
}

// notifier wakes all waiting fetches when any partition has new data.
type notifier struct {
	listeners atomic.Int32 // listeners that have not called done; without any, notify skips the lock
	mu        sync.Mutex
	signal    chan struct{} // created by listen, closed and cleared by notify
}

// listen returns a channel that the next notify closes. The caller must check for data after listen
// and before waiting, because an earlier notify is lost. It must call done when it stops waiting.
func (n *notifier) listen() <-chan struct{} {
	n.listeners.Add(1)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.signal == nil {
		n.signal = make(chan struct{})
	}
	return n.signal
}

func (n *notifier) done() { n.listeners.Add(-1) }

func (n *notifier) notify() {
	if n.listeners.Load() == 0 {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.signal != nil {
		close(n.signal)
		n.signal = nil
	}
}

// ServeHTTP serves the number of syncs under the name of pawl's metric.
func (b *Broker) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprintf(w, "pawl_storage_syncs_total %d\n", b.Syncs())
}
