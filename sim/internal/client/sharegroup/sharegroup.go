// Package sharegroup holds the clients of share groups (KIP-932): consumers, a producer and an operator.
//
// A turn is a time at which the run's schedule lets a client act. Each client sends at most one request per turn.
// The run's plan, from which the run can be replayed, lists only the turns that the client has described (see
// Client.await). Any other turn must therefore change nothing.
//
// The checker (share.Checker) sees fetches and acknowledgements at the nodes, so the clients report only what the
// nodes cannot show it: the records that arrive, and the results of describing offsets.
package sharegroup

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/share"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/keyed"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage"
)

// TopicPartitions is the number of partitions of __share_group_state, and of a Workload's JobsTopic, ScratchTopic and
// DeadLetterTopic.
const TopicPartitions = 2

// Workload is what the clients share.
type Workload struct {
	// Workload has the topics that expire or are compacted.
	keyed.Workload
	Checker *share.Checker
	Groups  []*Group
	// Subscription lists the topics that every consumer subscribes to.
	Subscription []string
	// JobsTopic keeps all its records. The operator creates, grows and deletes ScratchTopic.
	JobsTopic, ScratchTopic kafka.NewTopic
	DeadLetterTopic         kafka.NewTopic
	// BreakDeadLetters lets the operator delete and disable DeadLetterTopic.
	BreakDeadLetters bool
	// MisbehavePercent is the share of a consumer's turns in which it misbehaves.
	MisbehavePercent int

	// Image returns the newest metadata. It gives the clients the names of topic ids.
	Image func() metadata.Image
	// Connect returns new connections, and Turns the turns of a client.
	Connect func() *kafka.Cluster
	Turns   func(name string) *schedule.Turns
	Count   func(event string)

	lastMemberID int
}

// Group is a share group.
type Group struct {
	ID string
	// Configs are the group settings that must be in place before its first fetch.
	Configs map[string]string
	// vacated asks the consumers to leave, because offsets can be reset only in an empty group. They keep fetching,
	// which needs no membership.
	vacated bool
}

// ConfigureRequest returns the request that gives the group its Configs.
func (g *Group) ConfigureRequest() kmsg.Request {
	return alterConfigsRequest(kmsg.ConfigResourceTypeGroupConfig, g.ID, g.Configs)
}

func alterConfigsRequest(resourceType kmsg.ConfigResourceType, resourceName string, configs map[string]string) kmsg.Request {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: resourceType, ResourceName: resourceName}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: new(configs[name])})
	}
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
}

// Partitions lists the existing partitions of the subscribed topics.
func (w *Workload) Partitions() (partitions []storage.LogID) {
	for _, name := range w.Subscription {
		if topic, ok := w.Image().Topic(name); ok {
			for i := range topic.Partitions {
				partitions = append(partitions, storage.LogID{Topic: topic.ID, Partition: i})
			}
		}
	}
	return partitions
}

// nameOf returns the name of a partition, or false if its topic was deleted.
func (w *Workload) nameOf(id storage.LogID) (history.Partition, bool) {
	topic, ok := w.Image().LiveTopicByID(id.Topic)
	if !ok {
		return history.Partition{}, false
	}
	return history.Partition{Topic: topic.Name, Index: id.Partition}, true
}

// Client takes the turns of a consumer, the producer or the operator.
type Client struct {
	*Workload
	conns    *kafka.Cluster
	turns    *schedule.Turns
	rng      *rand.Rand // of the current turn
	act      func()     // may send one request, with a callback from await
	maxPause time.Duration
	busy     bool
	retired  bool
}

func (w *Workload) newClient(name string, maxPause time.Duration) *Client {
	c := &Client{Workload: w, conns: w.Connect(), turns: w.Turns(name), maxPause: maxPause}
	c.turns.Schedule(kernel.Between(c.turns.Random(), 0, maxPause), c, 0)
	return c
}

// Retire makes the client send nothing more. A consumer leaves its locks and its membership to expire.
func (c *Client) Retire() { c.retired = true }

// Idle reports whether no request is in flight.
func (c *Client) Idle() bool { return !c.busy }

// Happen starts a turn. It implements kernel.Handler.
func (c *Client) Happen(kernel.EventType, uint64) {
	if c.retired {
		return
	}
	c.rng = c.turns.Begin()
	c.act()
	if !c.busy {
		c.endTurn()
	}
}

func (c *Client) endTurn() {
	c.busy = false
	c.turns.Schedule(kernel.Between(c.rng, 0, c.maxPause), c, 0)
}

// await describes the turn, and returns the callback of its request. handle gets nil if there is no response.
func (c *Client) await(description string, handle func(kmsg.Response)) kafka.Callback {
	c.turns.Describe(description)
	c.busy = true
	return func(resp kmsg.Response, _ error) {
		handle(resp)
		c.endTurn()
	}
}

// send sends a request to any node, and ignores the result.
func (c *Client) send(description string, req kmsg.Request) {
	c.conns.Send(req, c.await(description, func(kmsg.Response) {}))
}

// sendToCoordinator sends a request to a group's coordinator. handle gets nil if there is no response.
func (c *Client) sendToCoordinator(description string, g *Group, req kmsg.Request, handle func(kmsg.Response)) {
	c.conns.SendToCoordinator(g.ID, req, c.await(description, func(resp kmsg.Response) {
		if !succeeded(resp) {
			c.conns.InvalidateCoordinator(g.ID)
		}
		handle(resp)
	}))
}

func succeeded(resp kmsg.Response) bool { return resp != nil && len(kafka.ErrorCodes(resp)) == 0 }

func pick[T any](rng *rand.Rand, list ...T) T { return list[rng.IntN(len(list))] }
