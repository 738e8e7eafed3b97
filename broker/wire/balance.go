package wire

import (
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
)

// Kafka has no API for planning reassignments. A BalanceRequest travels as JSON in a
// tagged field of an AlterPartitionReassignments request without topics, so it is
// forwarded like one, and a broker without the feature does nothing.

// BalanceAction is what a BalanceRequest asks of the controller.
type BalanceAction string

// The actions.
const (
	BalanceEven     BalanceAction = "rebalance" // even out replicas, bytes and leaders
	BalanceDrain    BalanceAction = "drain"     // cordon Nodes and move their replicas away
	BalanceReplicas BalanceAction = "replicas"  // give Topic the replication factor Factor
	BalanceAuto     BalanceAction = "auto"      // let Topic, or else all topics with too few replicas, follow the cluster's size
	BalanceStatus   BalanceAction = "status"    // list the unfinished moves
	BalanceCancel   BalanceAction = "cancel"    // abandon the unfinished moves
)

// BalanceRequest changes or describes the controller's plan of replica moves.
type BalanceRequest struct {
	Action     BalanceAction     `json:"action"`
	DryRun     bool              `json:"dryRun,omitempty"`
	Nodes      []metadata.NodeID `json:"nodes,omitempty"`
	FewerRacks bool              `json:"fewerRacks,omitempty"` // a drain may leave partitions in fewer racks
	Topic      string            `json:"topic,omitempty"`
	Factor     int16             `json:"factor,omitempty"`
	// Manual asks for all manual reassignments too. Those of Topic, or with a replica on one of Nodes, are always listed.
	Manual bool `json:"manual,omitempty"`
}

// BalancePlan is the response to a BalanceRequest: all unfinished moves, including
// those of earlier requests, or for BalanceCancel the abandoned ones.
type BalancePlan struct {
	Moves []BalanceMove `json:"moves"`
	Nodes []BalanceNode `json:"nodes"`
}

// BalanceMove is the planned change of one partition.
type BalanceMove struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
	Copies    int     `json:"copies"`    // replicas in To that are not in From
	BytesLeft int64   `json:"bytesLeft"` // to be copied
	Started   bool    `json:"started"`
	Blocked   string  `json:"blocked,omitempty"` // why it cannot finish at present
	Limit     string  `json:"limit,omitempty"`   // what slows it
	Manual    bool    `json:"manual,omitempty"`  // it is a reassignment outside the plan
	// Effects says, in sentences, what the move makes less durable.
	Effects []string `json:"effects,omitempty"`
}

// BalanceNode is a broker's load now and once all moves are done.
type BalanceNode struct {
	Node   int32       `json:"node"`
	Before BalanceLoad `json:"before"`
	After  BalanceLoad `json:"after"`
}

// BalanceLoad is what a broker holds.
type BalanceLoad struct {
	Replicas int   `json:"replicas"`
	Leaders  int   `json:"leaders"`
	Bytes    int64 `json:"bytes"`
}

const maxBalanceRequestBytes = 16 << 10

// Request returns the Kafka request that carries r.
func (r BalanceRequest) Request() *kmsg.AlterPartitionAssignmentsRequest {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	setJSON(&req.UnknownTags, tagBalance, r)
	return req
}

// Response returns the response to req that carries p.
func (p BalancePlan) Response(req kmsg.Request) kmsg.Response {
	resp := kmsg.NewPtrAlterPartitionAssignmentsResponse()
	resp.Version = req.GetVersion()
	setJSON(&resp.UnknownTags, tagBalance, p)
	return resp
}

func setJSON(tags *kmsg.Tags, key uint32, v any) {
	text, err := json.Marshal(v)
	assert.That(err == nil, "wire: cannot encode a JSON message")
	tags.Set(key, text)
}

// BalanceRequestOf returns the BalanceRequest in a request, or nil if there is none.
func BalanceRequestOf(req kmsg.Request) (*BalanceRequest, error) {
	alter, ok := req.(*kmsg.AlterPartitionAssignmentsRequest)
	if !ok {
		return nil, nil
	}
	text, ok := GetTagBytes(&alter.UnknownTags, tagBalance)
	if !ok {
		return nil, nil
	}
	r := &BalanceRequest{}
	if len(alter.Topics) > 0 || len(text) > maxBalanceRequestBytes || json.Unmarshal(text, r) != nil {
		return nil, fmt.Errorf("%w: malformed rebalance request", metadata.ErrInvalidRequest)
	}
	return r, nil
}

// BalancePlanOf returns the plan in a successful response, or nil if the cluster does
// not support planning.
func BalancePlanOf(resp *kmsg.AlterPartitionAssignmentsResponse) (*BalancePlan, error) {
	text, ok := GetTagBytes(&resp.UnknownTags, tagBalance)
	if !ok {
		return nil, nil
	}
	p := &BalancePlan{}
	if err := json.Unmarshal(text, p); err != nil {
		return nil, fmt.Errorf("%w: rebalance plan: %w", ErrMalformed, err)
	}
	return p, nil
}
