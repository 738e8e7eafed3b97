// Package client exports the simulator's Kafka clients. They run in simulated time and send
// real frames over the simulated network. The implementations and their documentation are
// under sim/internal/client, one package per role.
package client

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/actor"
	"github.com/pawlbroker/pawl/sim/internal/client/consumer"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/member"
	"github.com/pawlbroker/pawl/sim/internal/client/ops"
	"github.com/pawlbroker/pawl/sim/internal/client/producer"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/simnet"
	"github.com/pawlbroker/pawl/sim/tenure"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// Connections and routing.
type (
	Answer   = kafka.Answer
	Cluster  = kafka.Cluster
	Config   = kafka.Config
	NewTopic = kafka.NewTopic
	Session  = kafka.Session
	Watcher  = kafka.Watcher
)

// The schedule of the clients' turns.
type (
	Rota  = schedule.Rota
	Turns = schedule.Turns
)

// Producers, consumers and operators.
type (
	Actor          = actor.Actor
	Operator       = ops.Operator
	OperatorConfig = ops.OperatorConfig
	Pipeline       = producer.Pipeline
	Tail           = consumer.Tail
)

// Consumer groups.
type (
	Catalogue    = kafka.Catalogue
	Census       = kafka.Census
	Member       = member.Member
	MemberConfig = member.MemberConfig
	Portrait     = kafka.Portrait
	Subscription = member.Subscription
)

// The special timestamps of ListOffsets.
const (
	Latest   = kafka.Latest
	Earliest = kafka.Earliest
	Greatest = kafka.Greatest
)

// Dead is the state of a group that does not exist.
const Dead = kafka.Dead

// The errors that an Answer can receive.
var (
	ErrNotSent  = kafka.ErrNotSent
	ErrNoAnswer = kafka.ErrNoAnswer
	ErrProtocol = kafka.ErrProtocol
)

// AnswerMark returns the coverage point of an error code in an API's response.
func AnswerMark(api kmsg.Key, code int16) string {
	return kafka.AnswerMark(api, code)
}

// CommittedIn decodes a response to FetchOffset. ok is false if it is not about one partition.
func CommittedIn(r *kmsg.OffsetFetchResponse) (at int64, text string, code int16, ok bool) {
	return kafka.CommittedIn(r)
}

// CreateTopic retries until the topic exists, and then calls done.
func CreateTopic(k *kernel.Kernel, cluster *Cluster, topic NewTopic, done func()) {
	kafka.CreateTopic(k, cluster, topic, done)
}

// DescribeQuorum returns the request that describes the metadata quorum.
func DescribeQuorum() kmsg.Request {
	return kafka.DescribeQuorum()
}

// Errors returns the non-zero error codes of a response, in order.
func Errors(resp kmsg.Response) (codes []int16) {
	return kafka.Errors(resp)
}

// FetchOffset returns the request for a group's committed offset of a partition.
func FetchOffset(of string, p history.Partition) *kmsg.OffsetFetchRequest {
	return kafka.FetchOffset(of, p)
}

// ListOffset returns a ListOffsets request for one partition. epoch may be -1.
func ListOffset(p history.Partition, at record.Timestamp, epoch int32) *kmsg.ListOffsetsRequest {
	return kafka.ListOffset(p, at, epoch)
}

// NewActor starts the client that has the given id in a workload.
func NewActor(k *kernel.Kernel, c *Cluster, turns *Turns, id history.Client, load workloads.Workload, watch Watcher, cfg Config) *Actor {
	return actor.New(k, c, turns, id, load, watch, cfg)
}

// NewCatalogue returns a catalogue with its first topic. name resolves topic ids.
func NewCatalogue(first [16]byte, name func(id [16]byte) string) *Catalogue {
	return kafka.NewCatalogue(first, name)
}

// NewCluster returns a client that knows only the nodes' addresses. timeout bounds the wait
// for a connection, a response or a leader.
func NewCluster(k *kernel.Kernel, net *simnet.Net, client int, from simnet.Host, nodes []simnet.Host, timeout time.Duration, violate func(string)) *Cluster {
	return kafka.NewCluster(k, net, client, from, nodes, timeout, violate)
}

// NewMember starts a member. It must be the only user of fast and slow.
func NewMember(k *kernel.Kernel, fast, slow *Cluster, turns *Turns, number int, cfg MemberConfig, checker *tenure.Judge) *Member {
	return member.New(k, fast, slow, turns, number, cfg, checker)
}

// NewOperator starts an operator.
func NewOperator(k *kernel.Kernel, c *Cluster, turns *Turns, cfg OperatorConfig) *Operator {
	return ops.NewOperator(k, c, turns, cfg)
}

// NewPipeline starts a producer to one partition. id makes its values unique.
func NewPipeline(k *kernel.Kernel, c *Cluster, turns *Turns, id history.Client, part history.Partition, watch Watcher, cfg Config) *Pipeline {
	return producer.NewPipeline(k, c, turns, id, part, watch, cfg)
}

// NewRota returns the schedule of a load that begins now.
func NewRota(k *kernel.Kernel, p *plan.Plan) *Rota {
	return schedule.NewRota(k, p)
}

// NewSession returns a session that has not connected. timeout bounds the wait for a
// connection or a response, and violate reports protocol violations.
func NewSession(k *kernel.Kernel, net *simnet.Net, client int, from, to simnet.Host, timeout time.Duration, violate func(string)) *Session {
	return kafka.NewSession(k, net, client, from, to, timeout, violate)
}

// NewTail starts a consumer.
func NewTail(k *kernel.Kernel, c *Cluster, turns *Turns, topic string, partitions int, watch Watcher, cfg Config) *Tail {
	return consumer.NewTail(k, c, turns, topic, partitions, watch, cfg)
}

// Rack returns the rack of a node, numbered from 0.
func Rack(node int) string {
	return kafka.Rack(node)
}

// Subscribe returns a subscription. regex may be empty.
func Subscribe(regex string, names ...string) Subscription {
	return member.Subscribe(regex, names...)
}
