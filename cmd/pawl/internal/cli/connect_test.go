package cli

import (
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/dialer"
)

// hungAddress accepts connections, in the kernel, and never responds.
func hungAddress(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l.Addr().String()
}

func TestHungBootstrapBrokerInAnyPosition(t *testing.T) {
	healthy, hung := cluster(t), hungAddress(t)
	healthy.ok("", "topic", "create", "t", "--partitions", "1")
	healthy.ok("a\n", "produce", "t")
	var commands sync.WaitGroup
	for position := range 3 {
		p := pawl{t, strings.Join(slices.Insert([]string{healthy.brokers, healthy.brokers}, position, hung), ",")}
		for _, line := range []string{"topic describe t", "produce t", "consume t --count 1", "group list", "txn list", "user list",
			"bench produce --records 10", "bench produce --records 10 --driver raw"} {
			commands.Go(func() {
				if code, _, err := p.run("a\n", strings.Fields(line)...); code != ExitOK {
					t.Errorf("hung broker at position %d: pawl %s: %s", position, line, err)
				}
			})
		}
	}
	commands.Wait()
}

func TestErrorsNameOnlyTheBrokerAtFault(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.EnableSASL(), kfake.Superuser("PLAIN", "bob", "right"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	healthy, hung, other := c.ListenAddrs()[0], hungAddress(t), hungAddress(t)
	// The controller is a registered broker that hangs.
	c.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		for id, addr := range []string{healthy, hung} {
			tcp, _ := net.ResolveTCPAddr("tcp", addr) // it is a listener's
			resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: int32(id), Host: tcp.IP.String(), Port: int32(tcp.Port)})
		}
		resp.ControllerID = 1
		return resp, nil, true
	})
	const login = " -X security.protocol=SASL_PLAINTEXT -X sasl.username=bob -X sasl.password="
	var commands sync.WaitGroup
	for _, c := range []struct{ brokers, line, want, blameless string }{
		{hung + "," + healthy, "topic create t --timeout 2s" + login + "right", "no response from " + hung + " ", healthy},
		{healthy + "," + hung, "group list --timeout 2s" + login + "right", "no response from " + hung + " ", healthy},
		{hung + "," + healthy, "topic list" + login + "wrong", healthy, hung},
		{hung + "," + other, "topic list --timeout 300ms", "no response from " + hung + "," + other, healthy},
	} {
		commands.Go(func() {
			code, _, err := pawl{t, c.brokers}.run("", strings.Fields(c.line)...)
			if code != ExitFailure || !strings.Contains(err, c.want) || strings.Contains(err, c.blameless) {
				t.Errorf("pawl %s: exit %d, %q; want %q without %s", c.line, code, err, c.want, c.blameless)
			}
		})
	}
	commands.Wait()
}

func TestOffsetsAreListedAcrossAChangeOfLeader(t *testing.T) {
	checkOffsetsAreListedAfter(t, kerr.OffsetNotAvailable)
}

func TestOffsetsAreListedOnceTheLeaderKnowsANewTopic(t *testing.T) {
	checkOffsetsAreListedAfter(t, kerr.UnknownTopicOrPartition)
}

func checkOffsetsAreListedAfter(t *testing.T, failure *kerr.Error) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	p := pawl{t, c.ListenAddrs()[0]}
	p.ok("a\n", "produce", "t")
	p.ok("", "consume", "t", "--group", "g", "--count", "1")
	for line, want := range map[string]string{"consume t --until-end": "a\n", "topic describe t --json": `"start":0,"end":1`, "group describe g --json": `"end":1`} {
		for range 2 { // each applies to one request
			c.ControlKey(kmsg.ListOffsets.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
				resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
				resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: failure.Code}}}}
				return resp, nil, true
			})
		}
		if got := p.ok("", strings.Fields(line)...); !strings.Contains(got, want) {
			t.Errorf("pawl %s: got %q, want %q", line, got, want)
		}
	}
}

// franz-go gives a metadata lookup four attempts, each at a random broker.
func TestTopicListAvoidsHungBrokers(t *testing.T) {
	var advertised atomic.Pointer[[]string]
	p := scripted(t, func(req kmsg.Request) kmsg.Response {
		resp, ok := req.ResponseKind().(*kmsg.MetadataResponse)
		if !ok {
			return nil
		}
		for id, addr := range *advertised.Load() {
			tcp, _ := net.ResolveTCPAddr("tcp", addr) // it is a listener's
			resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: int32(id), Host: tcp.IP.String(), Port: int32(tcp.Port)})
		}
		return resp
	})
	// With one address for most brokers, four attempts in a row often go to it.
	hung := hungAddress(t)
	advertised.Store(&[]string{p.brokers, hung, hung, hung, hung, hung})
	var commands sync.WaitGroup
	for range 20 {
		commands.Go(func() {
			if code, _, err := p.run("", "topic", "list", "--timeout", "1m"); code != ExitOK {
				t.Error(err)
			}
		})
	}
	commands.Wait()
}

func TestEarlyFailureClaimsNoWait(t *testing.T) {
	conn := &Connection{timeout: timeoutFlag{Duration: time.Minute}, dialer: dialer.New(dialer.Network(t.Context()), time.Minute)}
	defer conn.dialer.Close()
	for _, op := range []string{"dial", "read"} {
		err := conn.explain(&net.OpError{Op: op, Addr: &net.TCPAddr{}, Err: dialer.ErrHung}, "")
		if strings.Contains(err.Error(), "within") {
			t.Error(err)
		}
	}
}

func TestTimeoutIsNotSpentTwice(t *testing.T) {
	t.Parallel()
	start := time.Now()
	pawl{t, hungAddress(t)}.refused(ExitFailure, "within 3s", "topic", "list", "--timeout", "3s")
	if took := time.Since(start); took >= 6*time.Second {
		t.Errorf("took %v", took)
	}
}

func TestSeekWaitsForCoordinator(t *testing.T) {
	var failures atomic.Int32
	p := scripted(t, func(req kmsg.Request) kmsg.Response {
		find, ok := req.(*kmsg.FindCoordinatorRequest)
		if !ok || failures.Add(-1) < 0 {
			return nil
		}
		return &kmsg.FindCoordinatorResponse{Version: find.Version, Coordinators: []kmsg.FindCoordinatorResponseCoordinator{
			{Key: "g", NodeID: -1, ErrorCode: kerr.CoordinatorNotAvailable.Code},
		}}
	})
	p.ok("a\n", "produce", "orders")
	p.ok("", "consume", "orders", "--group", "g", "--count", "1")
	failures.Store(3)
	p.ok("", "group", "seek", "g", "--topic", "orders", "--to", "end")
}

// A stopping broker may close a connection before its first response.
func TestProduceRetriesWhenNewConnectionCloses(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	// Once the producer has its id, the broker closes connections at their next request, five times.
	var closures atomic.Int32
	c.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		if req.Key() == kmsg.InitProducerID.Int16() {
			closures.Store(5)
			return nil, nil, false
		}
		return nil, net.ErrClosed, closures.Add(-1) >= 0
	})
	p := pawl{t, c.ListenAddrs()[0]}
	p.ok("a\n", "produce", "t")
	if got := p.ok("", "consume", "t", "--until-end"); got != "a\n" {
		t.Errorf("got %q, want one record", got)
	}
}
