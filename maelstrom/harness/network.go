package harness

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/maelstrom/protocol"
)

// ErrNodeExited means that a node exited without being killed. The run has no verdict.
var ErrNodeExited = errors.New("node exited unexpectedly")

// network routes messages between clients and nodes, as Maelstrom does. Messages between
// nodes are delayed and can be blocked by partitions. Those to and from clients arrive at
// once if the receiver exists. No other message is lost, and none is duplicated.
//
// A process that writes an invalid line, or to an unknown destination, is muted: its
// further output is ignored. So a node must not respond to a client that has left, or write
// to a node that has not started.
type network struct {
	launch  Launcher
	latency time.Duration // mean; exponentially distributed, so messages are reordered

	mu           sync.Mutex
	rand         *rand.Rand
	nodes        map[string]*node
	names        []string
	clients      map[string]chan protocol.Message
	departed     map[string]time.Time // closed clients, with the time until which a response is tolerated
	blocked      map[[2]string]bool   // {from, to} pairs whose messages are dropped
	muted        []string             // the reason for each muted process
	exited       error                // the first unexpected exit or failed restart of a node
	closed       bool
	messages     int // number routed
	peerMessages int // those of them between nodes
	running      sync.WaitGroup
}

// node is a network address and its current process.
type node struct {
	name    string
	started bool         // it has been started at least once
	current *incarnation // nil while the node is down
}

// incarnation is one process of a node. Its inbox is unbounded, so a paused process does
// not block senders.
type incarnation struct {
	proc    Process
	mu      sync.Mutex
	changed *sync.Cond
	inbox   [][]byte
	exited  bool
	killed  bool          // by the harness
	mute    bool          // its output is ignored; used only by listen
	done    chan struct{} // closed when the process has been reaped
}

func newNetwork(launch Launcher, names []string, latency time.Duration, seed uint64) *network {
	n := &network{
		launch: launch, latency: latency, names: names,
		rand:     rand.New(rand.NewPCG(seed, 1)),
		nodes:    map[string]*node{},
		clients:  map[string]chan protocol.Message{},
		departed: map[string]time.Time{},
		blocked:  map[[2]string]bool{},
	}
	for _, name := range names {
		n.nodes[name] = &node{name: name}
	}
	return n
}

// start launches a new process for a node.
func (n *network) start(name string) error {
	proc, err := n.launch(name)
	if err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	l := &incarnation{proc: proc, done: make(chan struct{})}
	l.changed = sync.NewCond(&l.mu)
	n.mu.Lock()
	n.nodes[name].started, n.nodes[name].current = true, l
	n.mu.Unlock()
	n.running.Go(func() { l.write() })
	n.running.Go(func() { n.listen(name, l) })
	return nil
}

// kill kills a node's process and waits for it to exit. The address stays valid, and
// messages to it are dropped.
func (n *network) kill(name string) {
	n.mu.Lock()
	l := n.nodes[name].current
	n.nodes[name].current = nil
	n.mu.Unlock()
	if l == nil {
		return
	}
	l.mu.Lock()
	l.killed = true
	l.mu.Unlock()
	l.proc.Kill()
	<-l.done
}

// signal pauses or resumes a node that is up.
func (n *network) signal(name string, send func(Process) error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if l := n.nodes[name].current; l != nil {
		send(l.proc)
	}
}

// close kills every node and waits for the network's goroutines.
func (n *network) close() {
	for _, name := range n.names {
		n.kill(name)
	}
	n.mu.Lock()
	n.closed = true
	n.mu.Unlock()
	n.running.Wait()
}

// write copies the inbox to the process's standard input.
func (l *incarnation) write() {
	for {
		l.mu.Lock()
		for len(l.inbox) == 0 && !l.exited {
			l.changed.Wait()
		}
		if l.exited {
			l.mu.Unlock()
			return
		}
		lines := l.inbox
		l.inbox = nil
		l.mu.Unlock()
		for _, line := range lines {
			if _, err := l.proc.Stdin().Write(line); err != nil {
				return // the process is exiting, which listen will see
			}
		}
	}
}

func (l *incarnation) push(line []byte) {
	l.mu.Lock()
	l.inbox = append(l.inbox, line)
	l.mu.Unlock()
	l.changed.Signal()
}

// listen routes a process's output until it exits.
func (n *network) listen(name string, l *incarnation) {
	defer close(l.done)
	r := bufio.NewReader(l.proc.Stdout())
	for {
		line, err := r.ReadBytes('\n')
		if err != nil {
			break
		}
		if !l.mute {
			if err := n.route(name, line); err != nil {
				l.mute = true
				n.mu.Lock()
				n.muted = append(n.muted, fmt.Sprintf("%s: %v", name, err))
				n.mu.Unlock()
			}
		}
	}
	io.Copy(io.Discard, r)
	err := l.proc.Wait()
	l.mu.Lock()
	l.exited = true
	killed := l.killed
	l.mu.Unlock()
	l.changed.Signal()
	if !killed {
		n.mu.Lock()
		n.nodes[name].current = nil
		if n.exited == nil {
			n.exited = fmt.Errorf("%w: %s: %v", ErrNodeExited, name, err)
		}
		n.mu.Unlock()
	}
}

// route delivers a line that a node has written. An error mutes the node.
func (n *network) route(from string, line []byte) error {
	var m protocol.Message
	if err := json.Unmarshal(line, &m); err != nil {
		return fmt.Errorf("not a message: %q: %w", line, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.messages++
	if inbox, ok := n.clients[m.Dest]; ok {
		select {
		case inbox <- m:
		default: // the client is not reading; it has only one request in flight
		}
		return nil
	}
	// A slightly late response to a closed client is dropped. A later one is rejected below, as
	// having an invalid destination.
	if until, ok := n.departed[m.Dest]; ok && time.Now().Before(until) {
		return nil
	}
	if to := n.nodes[m.Dest]; to == nil || !to.started {
		return fmt.Errorf("invalid dest %q: %s", m.Dest, line)
	}
	n.peerMessages++
	delay := time.Duration(0)
	if n.latency > 0 {
		delay = time.Duration(n.rand.ExpFloat64() * float64(n.latency))
	}
	// The message is lost if the route is blocked either when it is sent or when it would arrive.
	blockedAtSend := n.isBlocked(from, m.Dest)
	time.AfterFunc(delay, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if !n.closed && !blockedAtSend && !n.isBlocked(from, m.Dest) {
			n.deliver(m)
		}
	})
	return nil
}

// deliver queues a message for the destination's process, if it has one. It must be called with mu
// held.
func (n *network) deliver(m protocol.Message) {
	if l := n.nodes[m.Dest].current; l != nil {
		line, err := json.Marshal(m)
		if err != nil {
			panic(err) // the body was decoded from JSON
		}
		l.push(append(line, '\n'))
	}
}

// send delivers a client's request.
func (n *network) send(m protocol.Message) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.messages++
	n.deliver(m)
}

// join registers a client and returns its inbox.
func (n *network) join(name string) <-chan protocol.Message {
	inbox := make(chan protocol.Message, 16)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.clients[name] = inbox
	return inbox
}

// lateResponseWindow is how long after its request a response to a closed client is
// tolerated. Maelstrom's clients wait for 5 seconds. The extra second lets a busy machine
// deliver a response that was written in time.
const lateResponseWindow = 6 * time.Second

// leave unregisters a client whose latest request was sent at lastRequest.
func (n *network) leave(name string, lastRequest time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.clients, name)
	n.departed[name] = lastRequest.Add(lateResponseWindow)
}

// isBlocked must be called with mu held.
func (n *network) isBlocked(from, to string) bool { return n.blocked[[2]string{from, to}] }

// blockBoth drops messages between two nodes. It must be called with mu held.
func (n *network) blockBoth(a, b string) {
	n.blocked[[2]string{a, b}], n.blocked[[2]string{b, a}] = true, true
}

// blockOneWay drops all of a node's outbound messages to other nodes, or else all inbound
// ones.
func (n *network) blockOneWay(victim string, outbound bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, name := range n.names {
		if outbound {
			n.blocked[[2]string{victim, name}] = true
		} else {
			n.blocked[[2]string{name, victim}] = true
		}
	}
}

// partition applies a random network partition and returns its description.
func (n *network) partition(r *rand.Rand) string {
	names := append([]string(nil), n.names...)
	r.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	size := 1 // isolate one node
	what := "one node isolated"
	if r.IntN(2) == 0 {
		size, what = (len(names)-1)/2, "minority and majority"
	}
	ring := len(names) > 2 && r.IntN(3) == 0
	n.mu.Lock()
	defer n.mu.Unlock()
	if ring {
		// The shuffled nodes form a ring in which each reaches only those at most reach steps away,
		// and at least its neighbours. With five nodes, that gives overlapping majorities. With
		// three, all are neighbours, so the first and the last are disconnected instead.
		what = "ring"
		reach := (len(names) - 1) / 4
		for i := range names {
			for k := range i {
				distance := min(i-k, len(names)-i+k)
				if len(names) == 3 && i-k == 2 || len(names) > 3 && distance > max(1, reach) {
					n.blockBoth(names[i], names[k])
				}
			}
		}
	} else {
		for _, a := range names[:size] {
			for _, b := range names[size:] {
				n.blockBoth(a, b)
			}
		}
	}
	return fmt.Sprintf("%s %v", what, names)
}

func (n *network) heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.blocked)
}

// failure returns the first unexpected exit or failed restart of a node, or nil.
func (n *network) failure() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.exited
}
