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

	"github.com/pawlbroker/pawl/maelstrom/internal/protocol"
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

	mu            sync.Mutex
	rand          *rand.Rand
	nodes         map[string]*node
	names         []string
	clients       map[string]chan protocol.Message
	closedClients map[string]time.Time // closed clients, with the time until which a response is tolerated
	blocked       map[[2]string]bool   // {from, to} pairs whose messages are dropped
	muted         []string             // the reason for each muted process
	exitErr       error                // the first unexpected exit or failed restart of a node
	closed        bool
	messages      int // number routed
	peerMessages  int // those of them between nodes
	running       sync.WaitGroup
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
	muted   bool          // its output is ignored; used only by routeOutput
	done    chan struct{} // closed when the process has been reaped
}

func newNetwork(launch Launcher, names []string, latency time.Duration, seed uint64) *network {
	n := &network{
		launch: launch, latency: latency, names: names,
		rand:          rand.New(rand.NewPCG(seed, 1)),
		nodes:         map[string]*node{},
		clients:       map[string]chan protocol.Message{},
		closedClients: map[string]time.Time{},
		blocked:       map[[2]string]bool{},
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
	inc := &incarnation{proc: proc, done: make(chan struct{})}
	inc.changed = sync.NewCond(&inc.mu)
	n.mu.Lock()
	n.nodes[name].started, n.nodes[name].current = true, inc
	n.mu.Unlock()
	n.running.Go(func() { inc.writeInput() })
	n.running.Go(func() { n.routeOutput(name, inc) })
	return nil
}

// kill kills a node's process and waits for it to exit. The address stays valid, and
// messages to it are dropped.
func (n *network) kill(name string) {
	n.mu.Lock()
	inc := n.nodes[name].current
	n.nodes[name].current = nil
	n.mu.Unlock()
	if inc == nil {
		return
	}
	inc.mu.Lock()
	inc.killed = true
	inc.mu.Unlock()
	inc.proc.Kill()
	<-inc.done
}

// signal pauses or resumes a node that is up.
func (n *network) signal(name string, send func(Process) error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if inc := n.nodes[name].current; inc != nil {
		send(inc.proc)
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

// writeInput copies the inbox to the process's standard input.
func (inc *incarnation) writeInput() {
	for {
		inc.mu.Lock()
		for len(inc.inbox) == 0 && !inc.exited {
			inc.changed.Wait()
		}
		if inc.exited {
			inc.mu.Unlock()
			return
		}
		lines := inc.inbox
		inc.inbox = nil
		inc.mu.Unlock()
		for _, line := range lines {
			if _, err := inc.proc.Stdin().Write(line); err != nil {
				return // the process is exiting, which routeOutput will see
			}
		}
	}
}

func (inc *incarnation) push(line []byte) {
	inc.mu.Lock()
	inc.inbox = append(inc.inbox, line)
	inc.mu.Unlock()
	inc.changed.Signal()
}

// routeOutput routes a process's output until it exits.
func (n *network) routeOutput(name string, inc *incarnation) {
	defer close(inc.done)
	r := bufio.NewReader(inc.proc.Stdout())
	for {
		line, err := r.ReadBytes('\n')
		if err != nil {
			break
		}
		if !inc.muted {
			if err := n.route(name, line); err != nil {
				inc.muted = true
				n.mu.Lock()
				n.muted = append(n.muted, fmt.Sprintf("%s: %v", name, err))
				n.mu.Unlock()
			}
		}
	}
	io.Copy(io.Discard, r)
	err := inc.proc.Wait()
	inc.mu.Lock()
	inc.exited = true
	killed := inc.killed
	inc.mu.Unlock()
	inc.changed.Signal()
	if !killed {
		n.mu.Lock()
		n.nodes[name].current = nil
		if n.exitErr == nil {
			n.exitErr = fmt.Errorf("%w: %s: %v", ErrNodeExited, name, err)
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
	if until, ok := n.closedClients[m.Dest]; ok && time.Now().Before(until) {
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
	if inc := n.nodes[m.Dest].current; inc != nil {
		line, err := json.Marshal(m)
		if err != nil {
			panic(err) // the body was decoded from JSON
		}
		inc.push(append(line, '\n'))
	}
}

// send delivers a client's request.
func (n *network) send(m protocol.Message) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.messages++
	n.deliver(m)
}

// addClient registers a client and returns its inbox.
func (n *network) addClient(name string) <-chan protocol.Message {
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

// removeClient unregisters a client whose latest request was sent at lastRequest.
func (n *network) removeClient(name string, lastRequest time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.clients, name)
	n.closedClients[name] = lastRequest.Add(lateResponseWindow)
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
	description := "one node isolated"
	if r.IntN(2) == 0 {
		size, description = (len(names)-1)/2, "minority and majority"
	}
	ring := len(names) > 2 && r.IntN(3) == 0
	n.mu.Lock()
	defer n.mu.Unlock()
	if ring {
		description = "ring"
		n.blockRing(names)
	} else {
		for _, a := range names[:size] {
			for _, b := range names[size:] {
				n.blockBoth(a, b)
			}
		}
	}
	return fmt.Sprintf("%s %v", description, names)
}

// blockRing arranges nodes in a ring in which each reaches only its neighbours, or those up to a quarter of
// the ring away. With five nodes, that gives overlapping majorities. With three, all are neighbours, so the
// first and the last are disconnected instead. It must be called with mu held.
func (n *network) blockRing(names []string) {
	if len(names) == 3 {
		n.blockBoth(names[2], names[0])
		return
	}
	reach := max(1, (len(names)-1)/4)
	for i := range names {
		for k := range i {
			if distance := min(i-k, len(names)-i+k); distance > reach {
				n.blockBoth(names[i], names[k])
			}
		}
	}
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
	return n.exitErr
}
