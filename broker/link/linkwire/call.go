package linkwire

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Op is an operation of a broker's link engine.
type Op int8

// The operations. Starting or polling OpStatus needs Describe on the cluster, and every other Call needs Alter too.
const (
	OpStatus Op = iota
	OpCheck
	OpVerify
	OpPromote
	NumOps
)

// Step is a Call's part in an operation.
type Step int8

// The steps of requests, and then those of responses.
const (
	Start   Step = iota // from a client, with the arguments; the response has the ticket
	Poll                // from a client
	Finish              // from the engine, with the result
	Running             // there is no result yet
	Done                // with the result
	Unknown             // the broker has restarted, or has dropped the result for newer ones
	Busy                // too many operations are running
)

// Call is a message about an operation of one broker's engine. It travels in a DescribeLogDirs request without topics,
// or in its response. The node parses neither Body nor Secret.
type Call struct {
	Op     Op
	Step   Step
	Ticket int64
	Body   []byte
	Secret []byte // for OpCheck; see metadata.Link.Secret
}

// NeedsAlter reports whether the request needs Alter on the cluster.
func (c Call) NeedsAlter() bool { return c.Op != OpStatus || c.Step == Finish }

func (c Call) tags() (tags kmsg.Tags) {
	tags.Set(callTag, append(kbin.AppendInt64([]byte{byte(c.Op), byte(c.Step)}, c.Ticket), c.Body...))
	if len(c.Secret) > 0 {
		tags.Set(secretTag, c.Secret)
	}
	return tags
}

// Request returns the Kafka request that carries c.
func (c Call) Request() *kmsg.DescribeLogDirsRequest {
	return &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{}, UnknownTags: c.tags()} // nil would list every partition
}

// Response returns the response to req that carries c.
func (c Call) Response(req kmsg.Request) *kmsg.DescribeLogDirsResponse {
	return &kmsg.DescribeLogDirsResponse{Version: req.GetVersion(), UnknownTags: c.tags()}
}

// CallOf returns a copy of the Call in the tags of a request or a response, or nil if there is none.
func CallOf(tags *kmsg.Tags) (*Call, error) {
	value, ok := lookup(tags, callTag)
	if !ok {
		return nil, nil
	}
	secret, _ := lookup(tags, secretTag)
	r := kbin.Reader{Src: value}
	c := &Call{Op: Op(r.Int8()), Step: Step(r.Int8()), Ticket: r.Int64()}
	if !r.Ok() || c.Op < 0 || c.Op >= NumOps || len(r.Src)+len(secret) > MaxMessageBytes {
		return nil, errMalformed
	}
	c.Body, c.Secret = bytes.Clone(r.Src), bytes.Clone(secret)
	return c, nil
}
