package wire

import (
	"errors"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxStringBytes is Kafka's limit for a string in any message. kmsg decodes a longer compact string, but
// its AppendTo returns nil for a message that has one.
const maxStringBytes = math.MaxInt16

var errLongString = errors.New("a string is longer than 32767 bytes")

// Encodable reports whether every string of a request is within Kafka's limit. It encodes the request to find out.
func Encodable(req kmsg.Request) bool { return req.AppendTo([]byte{}) != nil }
