package quorumcontroller

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/testutil/scripttest"
)

// testCluster is a set of nodes with instant disks and network. Nodes 1 to 3 are configured
// controllers, and the others observers.
type testCluster struct {
	nodes      []*Runtime // nodes[i] is node i+1
	now        clock.Instant
	isolated   []quorum.NodeID // these reach only each other
	text       strings.Builder
	lastStatus string // the last output of printStatus
}

func newTestCluster(t *testing.T, nodes int) *testCluster {
	g := &testCluster{}
	for id := quorum.NodeID(1); int(id) <= nodes; id++ {
		c := testConfig(1, 2, 3)
		c.Node, c.Quorum.ID, c.Controller.Node, c.VoterTimeout = metadata.NodeID(id), id, metadata.NodeID(id), 5*time.Second
		o, err := New(c, rand.New(rand.NewPCG(uint64(id), 2)), nil, &Output{})
		if err != nil {
			t.Fatal(err)
		}
		g.nodes = append(g.nodes, o)
	}
	return g
}

// deliver has everything saved, and every message arrive that can.
func (g *testCluster) deliver(from quorum.NodeID, got *Output) {
	sync(g.nodes[from-1], got)
	messages := got.Messages
	for _, r := range got.Replies {
		code := int16(0)
		var message *string
		switch resp := r.Response.Body.(type) {
		case *kmsg.AddRaftVoterResponse:
			code, message = resp.ErrorCode, resp.ErrorMessage
		case *kmsg.RemoveRaftVoterResponse:
			code, message = resp.ErrorCode, resp.ErrorMessage
		}
		fmt.Fprintf(&g.text, "%v: node %d answers %d: error=%d", time.Duration(g.now).Round(time.Millisecond), from, r.Caller.Conn, code)
		if message != nil {
			fmt.Fprintf(&g.text, " %q", *message)
		}
		g.text.WriteByte('\n')
	}
	*got = Output{}
	for _, m := range messages {
		if slices.Contains(g.isolated, from) != slices.Contains(g.isolated, m.To) {
			continue
		}
		var next Output
		g.nodes[m.To-1].Received(&wire.QuorumMessages{From: metadata.NodeID(from), Messages: [][]byte{m.Marshal()}}, g.now, &next)
		g.deliver(m.To, &next)
	}
}

// printStatus prints the leaders and the voters that they know.
func (g *testCluster) printStatus() {
	now := ""
	for i, o := range g.nodes {
		if o.log.Leading() {
			now += fmt.Sprintf("  node %d leads;", i+1)
			for _, m := range o.quorumMembers() {
				if m.Voter {
					now += fmt.Sprintf(" %d", m.Node)
				}
			}
			now += " vote\n"
		}
	}
	if now != g.lastStatus {
		g.lastStatus = now
		g.text.WriteString(now)
	}
}

// advance advances time by d, or until done, which may be nil, returns true.
func (g *testCluster) advance(d time.Duration, done func() bool) {
	for end := g.now.Add(d); done == nil || !done(); {
		next := clock.Never
		for _, o := range g.nodes {
			next = min(next, o.NextWake())
		}
		if next > end {
			g.now = end
			return
		}
		g.now = max(g.now, next)
		for i, o := range g.nodes {
			if o.NextWake() <= g.now {
				var out Output
				o.Wake(g.now, &out)
				g.deliver(quorum.NodeID(i+1), &out)
				g.printStatus()
			}
		}
	}
}

func (g *testCluster) leader() quorum.NodeID {
	for i, o := range g.nodes {
		if o.log.Leading() && !slices.Contains(g.isolated, quorum.NodeID(i+1)) {
			return quorum.NodeID(i + 1)
		}
	}
	return 0
}

func (g *testCluster) ask(at quorum.NodeID, conn uint64, body kmsg.Request) {
	var out Output
	g.nodes[at-1].Request(wire.Caller{Conn: conn}, &wire.Request{Body: body, Peer: wire.NoPeer}, controller.View{}, g.now, 0, &out)
	g.deliver(at, &out)
	g.printStatus()
}

func (g *testCluster) directory(n quorum.NodeID) [16]byte { return g.nodes[n-1].Directory() }

func TestVoterScripts(t *testing.T) {
	scripttest.Walk(t, "testdata", func(t *testing.T, path string) {
		var g *testCluster
		conn := uint64(0)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			node := func(s string) quorum.NodeID {
				var n int32
				fmt.Sscan(s, &n)
				return quorum.NodeID(n)
			}
			switch d.Cmd {
			case "nodes": // so many, which have time to find each other
				g = newTestCluster(t, int(node(d.CmdArgs[0].Key)))
				g.advance(20*time.Second, func() bool {
					l := g.leader()
					return l != 0 && len(g.nodes[l-1].quorumMembers()) == len(g.nodes)
				})
				g.advance(2*time.Second, nil)
				g.text.Reset()
				g.text.WriteString(g.lastStatus)
			case "cut": // these from all others
				g.isolated = nil
				for _, a := range d.CmdArgs {
					g.isolated = append(g.isolated, node(a.Key))
				}
			case "heal":
				g.isolated = nil
			case "pass": // so many milliseconds
				g.advance(time.Duration(node(d.CmdArgs[0].Key))*time.Millisecond, nil)
			case "members": // as the leader has them
				for _, m := range g.nodes[g.leader()-1].quorumMembers() {
					fmt.Fprintf(&g.text, "%d ", m.Node)
				}
				g.text.WriteByte('\n')
			case "add", "remove": // at=node who [timeout=ms] [begun]
				at, who, timeout := node(d.CmdArgs[0].Vals[0]), node(d.CmdArgs[1].Key), int32(60_000)
				d.MaybeScanArgs(t, "timeout", &timeout)
				conn++
				if d.Cmd == "remove" {
					req := kmsg.NewPtrRemoveRaftVoterRequest()
					req.VoterID, req.VoterDirectoryID = int32(who), g.directory(who)
					g.ask(at, conn, req)
					break
				}
				req := kmsg.NewPtrAddRaftVoterRequest()
				req.VoterID, req.VoterDirectoryID, req.TimeoutMillis = int32(who), g.directory(who), timeout
				if d.HasArg("begun") {
					req.Version, req.AckWhenCommitted = 1, false
				}
				g.ask(at, conn, req)
			default:
				d.Fatalf(t, "unknown command")
			}
			text := g.text.String()
			g.text.Reset()
			return text
		})
	})
}

func TestLateTimersDoNotMakeASilentVoterActive(t *testing.T) {
	g := newTestCluster(t, 3)
	g.advance(time.Minute, func() bool { return g.leader() != 0 })
	g.advance(2*time.Second, nil)
	leader := g.leader()
	silent, removed := leader%3+1, (leader+1)%3+1
	g.isolated = []quorum.NodeID{silent}
	g.now = g.now.Add(time.Minute) // no timer fires
	req := kmsg.NewPtrRemoveRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID = int32(removed), g.directory(removed)
	g.ask(leader, 1, req)
	for _, m := range g.nodes[leader-1].log.Quorum().Status(g.now).Members {
		if !m.Voter {
			t.Errorf("node %d is no longer a voter, although node %d is silent", m.Node, silent)
		}
	}
}

// A controller defers its own proposals during a leadership transfer. The transfer may fail,
// and a rejected proposal would never be repeated.
func TestDueWorkRunsAfterAFailedTransfer(t *testing.T) {
	g := newTestCluster(t, 3)
	cfg := testConfig(1, 2, 3).Controller
	broker, err := metadata.NewBrokerConfig([]metadata.Config{{Name: "min.insync.replicas", Value: "2"}})
	if err != nil {
		t.Fatal(err)
	}
	cfg.Broker = broker
	for _, o := range g.nodes {
		o.controller = controller.New(cfg)
	}
	g.advance(time.Minute, func() bool { return g.leader() != 0 })
	o := g.nodes[g.leader()-1]
	var lost Output
	o.Resign(g.now, &lost)
	if sync(o, &lost); o.log.Quorum().AcceptsProposals() {
		t.Fatal("it does not hand over")
	}
	g.advance(10*time.Second, nil)
	if !o.log.Leading() {
		t.Fatal("another one leads")
	}
	if v, _ := o.log.Image().BrokerConfig(metadata.ControllerStaticConfig, "min.insync.replicas"); v != "2" {
		t.Errorf("min.insync.replicas is %q to all", v)
	}
}

// A node that has lost its disk is a member twice until it was heard again.
func TestUnregisteringRemovesEveryIncarnation(t *testing.T) {
	g := newTestCluster(t, 4)
	g.advance(time.Minute, func() bool { return g.leader() != 0 && len(g.nodes[g.leader()-1].quorumMembers()) == 4 })
	leader := g.leader()
	is := register()
	is.BrokerID = 4
	g.ask(leader, 1, is)
	g.isolated = []quorum.NodeID{4}
	g.advance(2*time.Second, nil)
	cfg := testConfig(1, 2, 3)
	cfg.Node, cfg.Quorum.ID = 4, 4
	again, err := New(cfg, rand.New(rand.NewPCG(9, 9)), nil, &Output{})
	if err != nil {
		t.Fatal(err)
	}
	var said, heard Output
	again.Wake(g.now, &said)
	sync(again, &said)
	for _, m := range said.Messages {
		if m.To == leader {
			g.nodes[leader-1].Received(&wire.QuorumMessages{From: 4, Messages: [][]byte{m.Marshal()}}, g.now, &heard)
		}
	}
	g.deliver(leader, &heard)
	if n := len(g.nodes[leader-1].quorumMembers()); n != 5 {
		t.Fatalf("%d members, want the node twice", n)
	}
	g.advance(2*time.Second, nil)
	g.ask(leader, 2, &kmsg.UnregisterBrokerRequest{BrokerID: 4})
	g.advance(5*time.Second, nil)
	if list := g.nodes[leader-1].quorumMembers(); len(list) != 3 {
		t.Errorf("members %+v", list)
	}
}
