package maelstrom

import (
	"log/slog"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
)

// pair is two nodes. The first makes calls, and the second responds and is sometimes
// restarted. Messages between them are delayed, reordered and lost.
type pair struct {
	rand *rand.Rand
	logs *slog.Logger

	mu         sync.Mutex
	lossless   bool
	nodes      [2]*peerNetwork
	sentValues map[broker.CallID]int64 // the value that each call's response must echo
	responses  map[broker.CallID]int   // number of PeerReply events for each call
	replied    int                     // number of those without an error
	peerDowns  int
	unexpected []any
}

func newPair(seed uint64) *pair {
	return &pair{rand: rand.New(rand.NewPCG(seed, 1)), logs: slog.New(slog.DiscardHandler),
		sentValues: map[broker.CallID]int64{}, responses: map[broker.CallID]int{}}
}

// start starts or restarts node i.
func (p *pair) start(t *testing.T, i int) {
	names := []string{"n0", "n1"}
	c, err := newCluster(names[i], names)
	if err != nil {
		t.Fatal(err)
	}
	send := func(_ string, f peerMessage) { p.send(names[i], 1-i, f) }
	network := newPeerNetwork(c, "cluster", newLocalClient(names[i]), send, p.logs)
	network.Open(map[int]func(...broker.Event){0: p.handleReplies, 1: func(events ...broker.Event) { p.handleRequests(network, events) }}[i])
	p.mu.Lock()
	old := p.nodes[i]
	p.nodes[i] = network
	p.mu.Unlock()
	if old != nil {
		old.close()
	}
}

func (p *pair) send(from string, to int, f peerMessage) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.lossless && p.rand.IntN(500) == 0 {
		return
	}
	time.AfterFunc(time.Duration(p.rand.ExpFloat64()*float64(5*time.Millisecond)), func() {
		p.mu.Lock()
		network := p.nodes[to]
		p.mu.Unlock()
		network.receive(from, f)
	})
}

// handleReplies stands in for the first node's broker.
func (p *pair) handleReplies(events ...broker.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, ev := range events {
		switch ev := ev.(type) {
		case broker.ConnClosed: // the second node's client connection
		case broker.PeerDown:
			p.peerDowns++
		case broker.PeerReply:
			p.responses[ev.Call]++
			if ev.Err != nil {
				continue
			}
			p.replied++
			if resp := ev.Response.(*kmsg.AllocateProducerIDsResponse); resp.ProducerIDStart != p.sentValues[ev.Call] {
				p.unexpected = append(p.unexpected, ev)
			}
		default:
			p.unexpected = append(p.unexpected, ev)
		}
	}
}

// handleRequests stands in for the second node's broker, which responds after a delay.
func (p *pair) handleRequests(network *peerNetwork, events []broker.Event) {
	for _, ev := range events {
		req, ok := ev.(broker.Request)
		if !ok {
			continue // a connection was closed
		}
		body, ok := req.Body.(*kmsg.AllocateProducerIDsRequest)
		if !ok || req.Peer != 0 {
			if _, progress := req.Body.(*wire.Progress); !progress || req.Caller.Seq != math.MaxUint64 {
				p.mu.Lock()
				p.unexpected = append(p.unexpected, ev)
				p.mu.Unlock()
			}
			continue
		}
		resp := body.ResponseKind().(*kmsg.AllocateProducerIDsResponse)
		resp.ProducerIDStart = body.BrokerEpoch
		p.mu.Lock()
		late := time.Duration(p.rand.ExpFloat64() * float64(10*time.Millisecond))
		p.mu.Unlock()
		time.AfterFunc(late, func() { network.Reply(req.Caller, wire.Response{Body: resp}) })
	}
}

func (p *pair) call(id broker.CallID) {
	req := kmsg.NewPtrAllocateProducerIDsRequest()
	p.mu.Lock()
	req.BrokerEpoch = p.rand.Int64()
	p.sentValues[id] = req.BrokerEpoch
	p.mu.Unlock()
	p.nodes[0].Call(1, id, req)
}

// breakLink closes a link from this side, as an invalid response would.
func (network *peerNetwork) breakLink(to metadata.NodeID, kind wire.Link) {
	network.mu.Lock()
	defer network.mu.Unlock()
	if l := network.findLink(to, kind); l != nil && l.conn != nil {
		l.Closed(transport.ErrClosed)
	}
}

// Every call gets exactly one reply, whatever happens to the connection, and never the
// response to another call.
func TestEveryCallGetsOneReply(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(seed)
			p.start(t, 0)
			p.start(t, 1)
			known := []wire.Peer{{ID: 1, Host: "n1", Port: peerPort}}
			p.nodes[0].SetPeers(known)
			rng := rand.New(rand.NewPCG(seed, 2))
			for id := broker.CallID(1); id < 2000; id++ {
				switch rng.IntN(400) {
				case 0:
					p.nodes[0].breakLink(1, wire.LinkForward)
				case 1:
					p.nodes[0].SetPeers(nil)
				case 2:
					p.start(t, 1)
				case 3:
					time.Sleep(5 * time.Second) // virtual
				case 4, 5, 6, 7:
					p.nodes[0].SetPeers(known)
				default:
					p.nodes[0].Call(1, 0, &wire.Progress{})
				}
				p.call(id)
				time.Sleep(time.Duration(rng.ExpFloat64() * float64(3*time.Millisecond)))
			}
			p.mu.Lock()
			p.lossless = true
			p.mu.Unlock()
			time.Sleep(time.Minute)
			p.nodes[0].close()
			p.nodes[1].close()
			time.Sleep(time.Minute)
			for id := range p.sentValues {
				if n := p.responses[id]; n != 1 {
					t.Fatalf("seed %d: call %d was answered %d times", seed, id, n)
				}
			}
			if p.responses[0] > 0 || len(p.unexpected) > 0 {
				t.Errorf("seed %d: one-way requests were answered %d times; unexpected: %v", seed, p.responses[0], p.unexpected)
			}
			if p.replied < len(p.sentValues)/4 {
				t.Errorf("seed %d: %d of %d calls had a response", seed, p.replied, len(p.sentValues))
			}
			t.Logf("seed %d: %d of %d calls had a response, told %d times of another process", seed, p.replied, len(p.sentValues), p.peerDowns)
		})
	}
}
