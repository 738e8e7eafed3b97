package script

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/driver"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage/record"
)

// maxOutage is the promised bound on a client's wait for a success, if it can reach a healthy majority.
const maxOutage = 15 * time.Second

// A lastingFault strikes one of the topic's replicas, and lasts until the script ends.
type lastingFault struct {
	name   string
	silent bool // the node does not respond to clients, so they must also wait for their own timeouts
	inject func(e *env, m *cluster.Machine, otherReplicas []node)
}

var lastingFaults = []lastingFault{
	{"is killed", false, func(e *env, m *cluster.Machine, others []node) {
		e.kill(m.NodeID())
		e.settle()
		e.requireEqual("the brokers that librdkafka gets", e.listedBrokers(others[0], handshake("librdkafka", 3), topicLookup(true)), e.NodeIDs())
	}},
	{"is paused", true, func(e *env, m *cluster.Machine, _ []node) { m.Pause(e.Kernel.Now().Add(time.Hour)) }},
	{"is unplugged", true, func(e *env, m *cluster.Machine, _ []node) {
		e.block(m.NodeID(), without(e.NodeIDs(), m.NodeID())...)
		e.Net.Block(m.Host(), cluster.ClientHost(0))
	}},
	{"has a hung disk", false, func(e *env, m *cluster.Machine, _ []node) { m.DiskHungUntil = e.Kernel.Now().Add(time.Hour) }},
	{"is cut from its peers", false, func(e *env, m *cluster.Machine, _ []node) {
		e.block(m.NodeID(), without(e.NodeIDs(), m.NodeID())...)
	}},
	{"is cut from the controller", false, func(e *env, m *cluster.Machine, _ []node) {
		e.block(m.NodeID(), e.Controller().NodeID())
	}},
	{"is cut from the other replicas", false, func(e *env, m *cluster.Machine, others []node) { e.block(m.NodeID(), others...) }},
	{"has a broken link", false, func(e *env, m *cluster.Machine, others []node) { e.block(m.NodeID(), pick(e.rng, others...)) }},
	{"sends its peers no large packets", false, func(e *env, m *cluster.Machine, _ []node) {
		for _, n := range without(e.NodeIDs(), m.NodeID()) {
			e.Net.DropLargePackets(m.Host(), e.Machine(n).Host())
		}
	}},
}

func outlastFault(e *env) { pick(e.rng, lastingFaults...).play(e) }

func (f lastingFault) play(e *env) {
	nodes := pick[int64](e.rng, 3, 3, 4)
	e.bootWithCommit(nodes, pick(e.rng, "isr", "quorum"))
	var replicas []node
	for _, i := range e.rng.Perm(int(nodes))[:3] {
		replicas = append(replicas, node(i+1))
	}
	e.create(topic, 1, replicas...)
	e.produce(acksAll, message{})
	e.retry(&kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{group}})
	clients := e.startDefaultClients()
	e.await("the clients start", func() bool {
		return !slices.ContainsFunc(clients, func(c *defaultClient) bool { return c.succeededAt == 0 })
	})
	e.settle()
	e.RunFor(kernel.Between(e.rng, time.Second, 2*time.Second))

	victim := pick(e.rng, replicas[0], replicas[0], replicas[1])
	f.inject(e, e.Machine(victim), without(replicas, victim))
	// Each client must also succeed well after the failover, which shows that the cluster stays available.
	end := e.Kernel.Now().Add(maxOutage)
	for slices.ContainsFunc(clients, func(c *defaultClient) bool { return c.succeededAt < end }) {
		e.RunFor(clientBackoff)
		for _, c := range clients {
			limit := maxOutage
			if f.silent {
				limit += c.responseTimeout
			}
			e.require(e.Kernel.Now().Sub(c.succeededAt) <= limit,
				"node %d %s, and %s's %s has not succeeded for %v", victim, f.name, c.name, c.api.Name(), limit)
		}
	}
	e.commitTransaction()

	// withServiceCheck heals only the network. Jobs that began on a hung disk end only with their process.
	if e.Machine(victim).DiskHungUntil > e.Kernel.Now() {
		e.kill(victim)
	}
	e.Machine(victim).Heal()
}

func handshake(software string, version int16) kmsg.Request {
	return &kmsg.ApiVersionsRequest{Version: version, ClientSoftwareName: software, ClientSoftwareVersion: "1"}
}

func topicLookup(mayCreate bool) kmsg.Request {
	return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(topic)}}, AllowAutoTopicCreation: mayCreate}
}

// listedBrokers sends requests on a new connection. It returns the brokers in the response to the last, a Metadata request.
func (e *env) listedBrokers(to node, requests ...kmsg.Request) (listed []node) {
	conns := e.connect()
	var resp kmsg.Response
	for _, req := range requests {
		resp = e.send(conns, to, req)()
	}
	for _, b := range resp.(*kmsg.MetadataResponse).Brokers {
		listed = append(listed, node(b.NodeID))
	}
	return listed
}

// commitTransaction needs the coordinator and the leader to reach each other, whichever nodes they are.
func (e *env) commitTransaction() {
	s := txnSession{Producer: record.Producer{ID: record.NoProducer, Epoch: -1}, name: group}
	retry := func(topic string, req kmsg.Request) (resp kmsg.Response) {
		t, _ := e.Check.Newest().Topic(topic)
		err := driver.Retry{For: maxOutage, Pause: clientBackoff}.Do(driver.Stepping(e.Cluster), func() error {
			p, _ := e.Check.Newest().Partition(t.ID, 0)
			resp = e.send(e.conns, max(p.Leader, 1), req)()
			return kerr.ErrorForCode(kafka.ErrorCode(resp))
		})
		e.require(err == nil, "%s of a transaction keeps failing: %v", kmsg.NameForKey(req.Key()), err)
		return resp
	}
	granted := retry(metadata.TransactionState, s.init(longTxnMillis)).(*kmsg.InitProducerIDResponse)
	s.ID, s.Epoch = record.ProducerID(granted.ProducerID), record.ProducerEpoch(granted.ProducerEpoch)
	retry(metadata.TransactionState, s.addPartition())
	retry(topic, s.produce(e))
	retry(metadata.TransactionState, s.end(true))
	retry(metadata.TransactionState, s.addPartition()) // is rejected until the marker is written
}

// bootWithCommit starts a cluster with three voters, a minimum ISR of 2 and a value of pawl.commit.
func (e *env) bootWithCommit(nodes int64, mode string) {
	e.config.MinISR = 2
	if mode == "quorum" {
		e.config.Commit = swarm.QuorumByDefault
	}
	e.boot(nodes, 3, metadata.Config{Name: metadata.CommitConfig, Value: mode}, cluster.Setting("transaction.state.log.num.partitions", 1))
}

func (e *env) startDefaultClients() (clients []*defaultClient) {
	for _, library := range clientLibraries {
		for _, api := range []kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.OffsetCommit} {
			conns := driver.Connect(e.Cluster, 1+len(clients), cluster.ClientHost(0), library.responseTimeout)
			conns.UseNewestVersions()
			conns.FailFast()
			c := &defaultClient{clientLibrary: library, env: e, api: api, conns: conns, source: e.anyNode(), target: metadata.NoNode}
			clients = append(clients, c)
			e.Kernel.After(0, c, 0, 0)
		}
	}
	return clients
}
