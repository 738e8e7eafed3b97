package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var longestString = strings.Repeat("x", maxStringBytes)

func TestRequestWithTooLongStringIsMalformed(t *testing.T) {
	frame := appendRequest(nil, 1, "c", &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{longestString}})
	if _, _, err := Decode(bytes.Clone(frame), 0); err != nil {
		t.Fatalf("the longest string: %v", err)
	}
	compact := func(s string) []byte { return append(binary.AppendUvarint(nil, uint64(len(s)+1)), s...) }
	frame = bytes.Replace(frame, compact(longestString), compact(longestString+"x"), 1)
	if _, _, err := Decode(frame, 0); !errors.Is(err, ErrMalformed) || !errors.Is(err, errLongString) {
		t.Errorf("one byte more: %v", err)
	}
}

func TestTooLongStringLeavesEarlierFramesIntact(t *testing.T) {
	resp := &kmsg.DeleteGroupsResponse{Version: 2, Groups: []kmsg.DeleteGroupsResponseGroup{{Group: longestString + "x"}}}
	f := Frame{Bytes: []byte("earlier")}
	if err := f.Append(1, resp); !errors.Is(err, errLongString) || string(f.Bytes) != "earlier" {
		t.Errorf("a response: %v, %q", err, f.Bytes)
	}
	if got := AppendRequest(f.Bytes, 1, "c", &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{longestString + "x"}}); string(got) != "earlier" {
		t.Errorf("a request: %q", got)
	}
	f.Reset()
	envelope := kmsg.NewPtrEnvelopeResponse()
	err := errors.Join(f.AppendForwarded(1, Response{Body: resp}), readResponse(envelope, f.Bytes[PrefixSize:]))
	if err != nil || envelope.ErrorCode != kerr.UnknownServerError.Code {
		t.Errorf("a forwarded response: %v, code %d", err, envelope.ErrorCode)
	}
}

func TestErrorMessageFitsString(t *testing.T) {
	if got := *Message(errors.New(longestString[1:] + "é")); got != longestString[1:] {
		t.Errorf("the message has %d bytes", len(got))
	}
}
