package linkwire

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// The limits of links.
const (
	MaxLinks           = 64
	MaxSpecBytes       = 64 << 10
	MaxSecretBytes     = 512 << 10
	MaxCheckpointBytes = 1 << 10
	MaxReasonBytes     = 1 << 10 // a longer reason is truncated
	MaxMessageBytes    = 16 << 20
)

// Action is what a Change asks of the controller.
type Action string

// The actions of operators name the link by Change.Name. Repeating one changes nothing, but a second Create or Delete
// gets DUPLICATE_RESOURCE or RESOURCE_NOT_FOUND.
const (
	Create   Action = "create" // takes SourceCluster, Spec and Secret
	Update   Action = "update" // replaces Spec and Secret, where they are not empty
	Pause    Action = "pause"
	Resume   Action = "resume"
	Failover Action = "failover" // makes Topics writable; with Whole, all mirrors
	Delete   Action = "delete"   // is rejected while the link has a read-only mirror
)

// The actions of engines name the link by Change.Fence.
const (
	// Advance raises the link's epoch. Like Checkpoint and Fail, it accepts any epoch in the fence.
	Advance    Action = "advance"
	Checkpoint Action = "checkpoint" // stores Checkpoints, each of which fails alone
	Fail       Action = "fail"       // stops copying those of Topics that are active
	// Promote makes Topics writable. They must be active and have the stated partitions. With Whole, they must be all
	// the link's read-only mirrors.
	Promote Action = "promote"
)

// Change is a request to the controller. It travels in an AlterPartitionReassignments request without topics, so it
// needs Alter on the cluster, and a broker without the feature does nothing.
type Change struct {
	Action        Action
	Name          string             `json:",omitempty"`
	Fence         Fence              `json:",omitzero"`
	SourceCluster string             `json:",omitempty"`
	Spec          []byte             `json:",omitempty"`
	Replaces      uint32             `json:",omitempty"` // the SpecVersion from which an Update has derived Spec, or 0
	Secret        []byte             `json:"-"`
	Topics        []Topic            `json:",omitempty"`
	Whole         bool               `json:",omitempty"` // also stops the link
	Checkpoints   []CheckpointChange `json:",omitempty"`
}

// SpecVersion identifies a stored spec, so that one update cannot undo another unseen.
func SpecVersion(spec []byte) uint32 { return crc32.ChecksumIEEE(spec) }

// Updated returns a link with the spec and the secret of an Update. Other addresses need a new secret, or the update
// could reveal the stored one.
func Updated(l metadata.Link, spec, secret []byte) (*metadata.Link, error) {
	before := bootstrapOf(l.Spec)
	if len(spec) > 0 {
		l.Spec = spec
	}
	if len(secret) > 0 {
		l.Secret = secret
	} else if !slices.Equal(before, bootstrapOf(l.Spec)) {
		return nil, fmt.Errorf("%w: a link's credentials are not sent to other brokers: give them again", metadata.ErrInvalidRequest)
	}
	return &l, nil
}

func bootstrapOf(spec []byte) []string {
	var s struct {
		Bootstrap []string `json:"bootstrap"`
	}
	_ = json.Unmarshal(spec, &s) // an engine does not connect with a malformed spec
	return s.Bootstrap
}

// Topic is a mirror in a Change.
type Topic struct {
	ID         metadata.TopicID // on the destination
	Partitions int32            `json:",omitempty"` // for Promote
	Reason     string           `json:",omitempty"` // for Fail
}

// CheckpointChange replaces a partition's checkpoint if it is at Position. That raises the version by one.
type CheckpointChange struct {
	Position
	Index int32
	Data  []byte
}

// UnmarshalJSON implements json.Unmarshaler.
func (t *Topic) UnmarshalJSON(text []byte) error {
	type plain Topic
	return unmarshalElement(text, (*plain)(t))
}

// UnmarshalJSON implements json.Unmarshaler.
func (c *CheckpointChange) UnmarshalJSON(text []byte) error {
	type plain CheckpointChange
	return unmarshalElement(text, (*plain)(c))
}

// unmarshalElement rejects text that is too short for a topic id, so that a list needs little more memory than its text.
func unmarshalElement(text []byte, element any) error {
	if len(text) < 2*len(metadata.TopicID{}) {
		return errMalformed
	}
	return json.Unmarshal(text, element)
}

// Changed is the response to a Change.
type Changed struct {
	Fence    Fence // the link's, after the change
	Rejected []int `json:",omitempty"` // the indexes of the Checkpoints that were not stored
}

// Request returns the Kafka request that carries c.
func (c Change) Request() *kmsg.AlterPartitionAssignmentsRequest {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	setJSON(&req.UnknownTags, changeTag, c)
	req.UnknownTags.Set(secretTag, c.Secret)
	return req
}

// ChangeOf returns the Change in a request, or nil if there is none. It rejects a request that asks for anything else
// too, which might need another permission.
func ChangeOf(req *kmsg.AlterPartitionAssignmentsRequest) (*Change, error) {
	text, ok := lookup(&req.UnknownTags, changeTag)
	if !ok {
		return nil, nil
	}
	secret, ok := lookup(&req.UnknownTags, secretTag)
	c := &Change{Secret: append([]byte(nil), secret...)}
	if !ok || req.UnknownTags.Len() != 2 || len(req.Topics) > 0 || len(text) > MaxMessageBytes || json.Unmarshal(text, c) != nil {
		return nil, errMalformed
	}
	return c, nil
}

var errMalformed = fmt.Errorf("%w: the request about a cluster link is malformed, or has over %d bytes", metadata.ErrInvalidRequest, MaxMessageBytes)

// Response returns the response to req that carries c.
func (c Changed) Response(req kmsg.Request) kmsg.Response {
	resp := kmsg.NewPtrAlterPartitionAssignmentsResponse()
	resp.Version = req.GetVersion()
	setJSON(&resp.UnknownTags, changeTag, c)
	return resp
}

// ChangedOf reads a successful response. It reports false if the controller does not know links.
func ChangedOf(resp *kmsg.AlterPartitionAssignmentsResponse) (c Changed, ok bool) {
	text, _ := lookup(&resp.UnknownTags, changeTag)
	ok = json.Unmarshal(text, &c) == nil
	return c, ok
}

func setJSON(tags *kmsg.Tags, key uint32, v any) {
	text, _ := json.Marshal(v) // cannot fail for this package's types
	tags.Set(key, text)
}

// Redacted returns a copy of a request's tags with zeros in place of a link's secret.
func Redacted(tags *kmsg.Tags) (redacted kmsg.Tags) {
	tags.Each(func(key uint32, value []byte) {
		if key == secretTag {
			value = make([]byte, len(value))
		}
		redacted.Set(key, value)
	})
	return redacted
}
