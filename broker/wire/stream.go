package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// A follower's incremental Fetch may grant a stream. The leader then responds to it repeatedly, and continues each
// partition after the records that it has sent. Every response but the last is partial.
// broker/partition/replica/PROTOCOL.md has the rules.
const (
	tagStreamLimit = FirstTag + 200 // of a request
	tagStreamEager = FirstTag + 201 // of a request; it has no value, like the following
	tagPartial     = FirstTag + 200 // of a response
	tagHeld        = FirstTag + 200 // of a partition in a response
)

// StreamGrant is a follower's permission to stream.
type StreamGrant struct {
	// LimitBytes is the end of the follower's window. It counts the records of all streams of the fetch session.
	// A response may go beyond it only with a single batch that begins within it.
	LimitBytes int64
	// Eager asks for every new high watermark at once, because consumers read from the follower.
	Eager bool
}

// Attach adds the grant to a request.
func (g StreamGrant) Attach(req *kmsg.FetchRequest) {
	SetTag(&req.UnknownTags, tagStreamLimit, g.LimitBytes)
	if g.Eager {
		req.UnknownTags.Set(tagStreamEager, nil)
	}
}

// StreamGrantOf returns the grant of a follower's request, if it has one.
func StreamGrantOf(req *kmsg.FetchRequest) (g StreamGrant, ok bool) {
	g.LimitBytes, ok = GetTag(&req.UnknownTags, tagStreamLimit)
	_, g.Eager = GetTagBytes(&req.UnknownTags, tagStreamEager)
	return g, ok
}

// IsPartial reports whether further responses to the same request follow this one, which is a Body or a *Fetched.
func IsPartial(response any) bool {
	switch r := response.(type) {
	case *FetchResponse:
		return r.Partial
	case *Fetched:
		return r.Partial
	}
	return false
}
