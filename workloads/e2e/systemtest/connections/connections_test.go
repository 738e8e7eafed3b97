//go:build scale && linux

package connections

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

var (
	counts   = flag.String("connections", "1000,10000", "numbers of connections; ulimit -n must be at least twice the largest")
	requests = flag.Int("requests", 30_000, "requests in each repeated phase")
	binaryAt = flag.String("pawl", "", "the pawl binary; empty to build it")
	httpAddr = flag.String("http", "", "address of the broker's HTTP server, for profiles; empty for none")
)

const (
	topic      = "data"
	partitions = 100
	groupSize  = 10
	idleTime   = 5 * time.Second
)

func TestManyConnections(t *testing.T) {
	binary := *binaryAt
	if binary == "" {
		binary = testcluster.Build(t, ".")
	}
	for count := range strings.SplitSeq(*counts, ",") {
		n, err := strconv.Atoi(count)
		if err != nil || n < partitions {
			t.Fatalf("-connections: %q, want a number of at least %d", count, partitions)
		}
		t.Run(count, func(t *testing.T) { measure(t, binary, n) })
	}
}

// run is the state that the phases share.
type run struct {
	t      *testing.T
	addr   string
	broker process
	count  int
	rounds int // of requests on every connection
	conns  []*conn
	end    int64 // the end offset of the partition that consumers wait for

	members []kmsg.ConsumerGroupHeartbeatRequest // by connection
}

func measure(t *testing.T, binary string, n int) {
	c := testcluster.New(t, binary, 1, fmt.Sprint("max.connections=", n), "group.consumer.max.session.timeout.ms=600000", "group.consumer.session.timeout.ms=600000")
	node := c.Nodes[0]
	node.HTTP = *httpAddr
	c.Start()
	r := &run{t: t, addr: node.Addr, broker: process{t, node.PID()}, count: n, rounds: max(1, *requests/n)}
	r.setUp()

	var report strings.Builder
	table := tabwriter.NewWriter(&report, 0, 0, 2, ' ', 0)
	defer func() {
		table.Flush()
		t.Logf("%d connections\n%s", n, &report)
	}()
	fmt.Fprintln(table, "phase\toperations\tCPU ms\tCPU µs each\tresident MiB\tKiB per connection")
	baseBytes := r.broker.residentBytes()
	for _, phase := range []struct {
		name string
		run  func() (operations int)
	}{
		{"connect", r.connect},
		{"idle for 5 s", func() int { time.Sleep(idleTime); return n }},
		{"produce", r.produce},
		{"fetch that expires", r.expireFetches},
		{"fetch that is woken", r.wakeFetches},
		{"join groups of 10", r.joinGroups},
		{"group heartbeat", r.heartbeat},
		{"close while fetching", r.disconnect},
	} {
		began := r.broker.cpu()
		operations := phase.run()
		used, resident := r.broker.cpu()-began, r.broker.residentBytes()
		fmt.Fprintf(table, "%s\t%d\t%d\t%.1f\t%d\t%.1f\n", phase.name, operations, used.Milliseconds(),
			used.Seconds()*1e6/float64(operations), resident>>20, float64(resident-baseBytes)/1024/float64(n))
	}
	c.StopAndCheck()
}

func (r *run) check(what string, code int16) {
	r.t.Helper()
	if err := kerr.ErrorForCode(code); err != nil {
		r.t.Fatalf("%s: %v", what, err)
	}
}

// setUp opens the first connection, creates the topic and waits for the group coordinator.
func (r *run) setUp() {
	first := dial(r.t, r.addr)
	r.conns = []*conn{first}
	resp := first.call(&kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: topic, NumPartitions: partitions + 1, ReplicationFactor: 1},
	}})
	r.check("CreateTopics", resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
	testcluster.Await(r.t, func() error {
		return kerr.ErrorForCode(first.call(&kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: "group"}).(*kmsg.FindCoordinatorResponse).ErrorCode)
	})
}

// exchange sends a request on every connection before it reads any response.
func (r *run) exchange(request func(i int) kmsg.Request, handle func(i int, resp kmsg.Response)) {
	for i, c := range r.conns {
		c.send(request(i))
	}
	for i, c := range r.conns {
		handle(i, c.receive())
	}
}

func (r *run) connect() int {
	for len(r.conns) < r.count {
		c := dial(r.t, r.addr)
		r.check("ApiVersions", c.call(&kmsg.ApiVersionsRequest{}).(*kmsg.ApiVersionsResponse).ErrorCode)
		r.conns = append(r.conns, c)
	}
	return r.count
}

func produceRequest(partition int32) kmsg.Request {
	b := record.NewBuilder()
	b.Append(record.Timestamp(time.Now().UnixMilli()), nil, make([]byte, 100))
	return &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: b.Build(record.Options{})}}},
	}}
}

func (r *run) produced(_ int, resp kmsg.Response) {
	r.check("Produce", resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

func (r *run) produce() int {
	for range r.rounds {
		r.exchange(func(i int) kmsg.Request { return produceRequest(int32(i % partitions)) }, r.produced)
	}
	return r.rounds * r.count
}

// fetchRequest waits at the end of the topic's last partition, without a session.
func (r *run) fetchRequest(maxWait time.Duration) kmsg.Request {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partitions, r.end, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MinBytes, req.MaxWaitMillis = 12, 1, int32(maxWait.Milliseconds())
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return req
}

func (r *run) fetched(resp kmsg.Response, wantRecords bool) {
	p := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
	r.check("Fetch", p.ErrorCode)
	if got := len(p.RecordBatches) > 0; got != wantRecords {
		r.t.Fatalf("Fetch at offset %d returns records: %t, want %t", r.end, got, wantRecords)
	}
}

func (r *run) expireFetches() int {
	req := r.fetchRequest(300 * time.Millisecond)
	for range r.rounds {
		r.exchange(func(int) kmsg.Request { return req }, func(_ int, resp kmsg.Response) { r.fetched(resp, false) })
	}
	return r.rounds * r.count
}

// wakeFetches has the last connection produce the record that all others wait for.
func (r *run) wakeFetches() int {
	for range r.rounds {
		req, last := r.fetchRequest(time.Minute), r.count-1
		r.exchange(func(i int) kmsg.Request {
			if i == last {
				return produceRequest(partitions)
			}
			return req
		}, func(i int, resp kmsg.Response) {
			if i == last {
				r.produced(i, resp)
			} else {
				r.fetched(resp, true)
			}
		})
		r.end++
	}
	return r.rounds * r.count
}

func (r *run) joinGroups() int {
	r.members = make([]kmsg.ConsumerGroupHeartbeatRequest, r.count)
	r.exchange(func(i int) kmsg.Request {
		r.members[i] = kmsg.ConsumerGroupHeartbeatRequest{
			Version: 1, Group: fmt.Sprint("group-", i/groupSize), MemberID: fmt.Sprint("member-", i), RebalanceTimeoutMillis: -1,
		}
		join := r.members[i]
		join.RebalanceTimeoutMillis, join.SubscribedTopicNames, join.Topics = 600_000, []string{topic}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		return &join
	}, r.heartbeatAnswered)
	return r.count
}

func (r *run) heartbeatAnswered(i int, resp kmsg.Response) {
	beat := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
	r.check("ConsumerGroupHeartbeat", beat.ErrorCode)
	r.members[i].MemberEpoch = beat.MemberEpoch
	if beat.Assignment != nil { // acknowledged by the next heartbeat
		r.members[i].Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range beat.Assignment.Topics {
			r.members[i].Topics = append(r.members[i].Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
}

// heartbeat sends the same number of rounds at every size, since the first ones rebalance.
func (r *run) heartbeat() int {
	const rounds = 4
	for range rounds {
		r.exchange(func(i int) kmsg.Request { return &r.members[i] }, r.heartbeatAnswered)
	}
	return rounds * r.count
}

func (r *run) disconnect() int {
	want := r.broker.descriptors() - r.count*9/10 // it may open files meanwhile
	req := r.fetchRequest(time.Minute)
	for _, c := range r.conns {
		c.send(req)
	}
	for _, c := range r.conns {
		c.socket.Close()
	}
	testcluster.Await(r.t, func() error {
		if open := r.broker.descriptors(); open > want {
			return fmt.Errorf("the broker has %d descriptors, want at most %d", open, want)
		}
		return nil
	})
	return r.count
}
