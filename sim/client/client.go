// Package client exports the simulator's Kafka clients. They run in simulated time and send
// real frames over the simulated network.
//
// A Session is a connection to one node, and a Cluster holds one client's connections to all nodes. The
// active clients (Actor, Tail, Member and others) send their requests through a Cluster. Constructors share
// these parameters:
//   - k is the simulation's event loop, which calls the client's Happen method for its scheduled events.
//   - turns decides when the client acts; see Schedule.
//   - watcher is told the batches and offsets that the client sees, and checks them against those that
//     other clients have seen.
//   - client is a number that identifies the client in traces and selects its random streams.
//
// The package only forwards to sim/internal/client, which has the full documentation. It uses
// defined types because apidiff takes an alias of a moved type for an incompatible change.
package client

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/simnet"
	"github.com/pawlbroker/pawl/storage/record"
)

// The special timestamps of ListOffsets. Greatest selects the record with the highest timestamp.
const (
	Latest   = kafka.LatestTimestamp
	Earliest = kafka.EarliestTimestamp
	Greatest = kafka.MaxTimestamp
)

// Dead is the state of a group that does not exist.
const Dead = kafka.GroupStateDead

// The errors that an Answer can receive.
var (
	ErrNotSent  = kafka.ErrNotSent
	ErrNoAnswer = kafka.ErrNoResponse
	ErrProtocol = kafka.ErrProtocol
)

// Session is a connection to one node that reconnects on demand.
type Session kafka.Session

// NewSession returns a session that has not connected. timeout bounds the wait for a connection or
// a response, and violate is called with a description of each protocol violation.
func NewSession(k *kernel.Kernel, net *simnet.Net, client int, from, to simnet.Host, timeout time.Duration, violate func(string)) *Session {
	return (*Session)(kafka.NewSession(k, net, client, from, to, timeout, violate))
}

// Ask sends a request in a version that both ends support.
func (s *Session) Ask(req kmsg.Request, callback Answer) {
	(*kafka.Session)(s).Send(req, kafka.Callback(callback))
}

// AskUnless is Ask for a request that is dropped if stale returns true before it is sent.
func (s *Session) AskUnless(stale func() bool, req kmsg.Request, callback Answer) {
	(*kafka.Session)(s).SendUnlessStale(stale, req, kafka.Callback(callback))
}

// Happen implements kernel.Handler. The simulation kernel calls it for the session's scheduled
// events.
func (s *Session) Happen(what kernel.EventType, arg uint64) { (*kafka.Session)(s).Happen(what, arg) }

// Opened implements simnet.Peer.
func (s *Session) Opened(c simnet.ConnID) { (*kafka.Session)(s).Opened(c) }

// Received implements simnet.Peer.
func (s *Session) Received(c simnet.ConnID, data []byte) { (*kafka.Session)(s).Received(c, data) }

// Closed implements simnet.Peer.
func (s *Session) Closed(c simnet.ConnID, why simnet.Reason) { (*kafka.Session)(s).Closed(c, why) }

// Cluster is a client's metadata cache and its connections, one per node, opened on demand.
type Cluster kafka.Cluster

// NewCluster returns a client that knows only the nodes' addresses. timeout bounds the wait for a
// connection, a response or a leader, and violate is as in NewSession.
func NewCluster(k *kernel.Kernel, net *simnet.Net, client int, from simnet.Host, nodes []simnet.Host, timeout time.Duration, violate func(string)) *Cluster {
	return (*Cluster)(kafka.NewCluster(k, net, client, from, nodes, timeout, violate))
}

// Inspect describes a group and fetches its committed offsets for the topic's partitions [0, partitions).
// catalogue numbers the partitions in the members' assignments. Inspect passes the result to done, with ok
// false if a request failed.
func (c *Cluster) Inspect(group, topic string, partitions int, catalogue *Catalogue, done func(description GroupDescription, ok bool)) {
	(*kafka.Cluster)(c).DescribeGroup(group, topic, partitions, (*kafka.PartitionNumbering)(catalogue), func(d kafka.GroupDescription, ok bool) {
		done(newGroupDescription(d), ok)
	})
}

// Nodes returns the number of nodes.
func (c *Cluster) Nodes() int { return (*kafka.Cluster)(c).Nodes() }

// FailFast makes requests fail as soon as a connection attempt does, as in the Java consumer, so
// that the caller can try another node.
func (c *Cluster) FailFast() { (*kafka.Cluster)(c).FailFast() }

// Ask sends a request to any node.
func (c *Cluster) Ask(req kmsg.Request, callback Answer) {
	(*kafka.Cluster)(c).Send(req, kafka.Callback(callback))
}

// AskNode sends a request to one node, numbered from 0.
func (c *Cluster) AskNode(node int, req kmsg.Request, callback Answer) {
	(*kafka.Cluster)(c).SendToNode(node, req, kafka.Callback(callback))
}

// AskLeader sends a request to a partition's leader. stale is as in Session.AskUnless, and may be nil.
func (c *Cluster) AskLeader(p history.Partition, stale func() bool, req kmsg.Request, callback Answer) {
	(*kafka.Cluster)(c).SendToLeader(p, stale, req, kafka.Callback(callback))
}

// Leader returns the cached leader of a partition, or -1.
func (c *Cluster) Leader(p history.Partition) int { return (*kafka.Cluster)(c).Leader(p) }

// Epoch returns the epoch of the cached leader, or -1.
func (c *Cluster) Epoch(p history.Partition) int32 { return (*kafka.Cluster)(c).LeaderEpoch(p) }

// InvalidateLeader invalidates the cached leader of a partition and the id of its topic.
func (c *Cluster) InvalidateLeader(p history.Partition) { (*kafka.Cluster)(c).InvalidateLeader(p) }

// LookUpLeader starts a lookup of a partition's leader.
func (c *Cluster) LookUpLeader(p history.Partition) { (*kafka.Cluster)(c).LookUpLeader(p) }

// Happen implements kernel.Handler.
func (c *Cluster) Happen(what kernel.EventType, arg uint64) { (*kafka.Cluster)(c).Happen(what, arg) }

// AskCoordinator sends a request to a group's coordinator, which it looks up if necessary.
func (c *Cluster) AskCoordinator(group string, req kmsg.Request, callback Answer) {
	(*kafka.Cluster)(c).SendToCoordinator(group, req, kafka.Callback(callback))
}

// InvalidateCoordinator invalidates the cached coordinator of a group.
func (c *Cluster) InvalidateCoordinator(group string) {
	(*kafka.Cluster)(c).InvalidateCoordinator(group)
}

// DeleteGroup deletes a group.
func (c *Cluster) DeleteGroup(group string, done func(code int16)) {
	(*kafka.Cluster)(c).DeleteGroup(group, done)
}

// Answer is a callback that receives a response, or ErrNotSent, ErrNoAnswer or ErrProtocol.
type Answer kafka.Callback

// NewTopic describes a topic to create.
type NewTopic kafka.NewTopic

// Request returns the request that creates the topic.
func (t *NewTopic) Request() *kmsg.CreateTopicsRequest { return (*kafka.NewTopic)(t).Request() }

// Watcher checks what clients observe beyond the results of their operations.
type Watcher kafka.Watcher

// Catalogue gives each partition that a group member can own a single number across all topics. In the
// catalogue's first topic, a partition's number equals its index.
type Catalogue kafka.PartitionNumbering

// NewCatalogue returns a catalogue whose first topic has the id first. name returns the name of the topic
// with an id.
func NewCatalogue(first [16]byte, name func(id [16]byte) string) *Catalogue {
	return (*Catalogue)(kafka.NewPartitionNumbering(first, name))
}

// Number returns the number of a partition.
func (c *Catalogue) Number(topic [16]byte, index int32) int32 {
	return (*kafka.PartitionNumbering)(c).Number(topic, index)
}

// MemberDescription is the description of a consumer group member, including its assignment.
type MemberDescription kafka.MemberDescription

// CreateTopic retries until the topic exists, and then calls done.
func CreateTopic(k *kernel.Kernel, cluster *Cluster, topic NewTopic, done func()) {
	kafka.CreateTopic(k, (*kafka.Cluster)(cluster), kafka.NewTopic(topic), done)
}

// AnswerMark returns the name of the coverage point that a run reaches when a client receives the error
// code from the API.
func AnswerMark(api kmsg.Key, code int16) string { return kafka.ResponseCoveragePoint(api, code) }

// Errors returns the non-zero error codes of a response, in order.
func Errors(resp kmsg.Response) (codes []int16) { return kafka.ErrorCodes(resp) }

// FetchOffset returns the OffsetFetch request for one partition.
func FetchOffset(group string, p history.Partition) *kmsg.OffsetFetchRequest {
	return kafka.OffsetFetchRequest(group, p)
}

// CommittedIn decodes a response to FetchOffset into the committed offset, its metadata string and
// the error code. ok is false if the response is not about one partition.
func CommittedIn(r *kmsg.OffsetFetchResponse) (offset int64, metadata string, code int16, ok bool) {
	return kafka.DecodeOffsetFetch(r)
}

// ListOffset returns a ListOffsets request for one partition.
func ListOffset(p history.Partition, timestamp record.Timestamp, epoch int32) *kmsg.ListOffsetsRequest {
	return kafka.ListOffsetsRequest(p, timestamp, epoch)
}

// DescribeQuorum returns the request that describes the metadata quorum.
func DescribeQuorum() kmsg.Request { return kafka.DescribeQuorumRequest() }

// Rack returns the rack of a node, numbered from 0.
func Rack(node int) string { return kafka.Rack(node) }

// Config is common to the clients of a run.
type Config struct {
	Think          time.Duration // longest pause between two operations
	MaxWait        time.Duration // longest a fetch may wait at the node
	RestartPercent int           // percentage of retries at which an idempotent producer restarts with a new id
	CompressedIn10 int           // how many of 10 batches are compressed
	Topic          NewTopic      // template for created topics
	// Wall returns the time of day, for record timestamps.
	Wall func() record.Timestamp
}

func (c Config) internal() kafka.Config {
	return kafka.Config{
		MaxPause: c.Think, MaxWait: c.MaxWait, RestartPercent: c.RestartPercent, CompressedIn10: c.CompressedIn10,
		Topic: kafka.NewTopic(c.Topic), WallClock: c.Wall,
	}
}

// GroupDescription is the description of a group, combined from the admin APIs.
type GroupDescription struct {
	State    string                       // Dead if the group does not exist
	Members  map[string]MemberDescription // by id
	Listed   bool                         // ListGroups lists the group
	As       string                       // the group's state according to ListGroups, if that version reports it
	Offsets  map[int32]int64              // committed offsets of the inspected topic, by partition
	Assignor string                       // KIP-848 only
	Moving   string                       // describes a KIP-848 member that has not reconciled, if any
}

func newGroupDescription(d kafka.GroupDescription) GroupDescription {
	members := map[string]MemberDescription{}
	for id, m := range d.Members { //pawl:unordered copied into a map
		members[id] = MemberDescription(m)
	}
	return GroupDescription{
		State:    d.State,
		Members:  members,
		Listed:   d.Listed,
		As:       d.ListedState,
		Offsets:  d.Offsets,
		Assignor: d.Assignor,
		Moving:   d.Unreconciled,
	}
}
