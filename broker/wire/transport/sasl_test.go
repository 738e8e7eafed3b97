package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
)

// testSASL accepts the message "secret", for a minute.
var testSASL = &SASL{Mechanisms: []string{"A", "B", "GSSAPI"}, MaxFrameBytes: 256, Begin: func(string, wire.Principal) SASLExchange {
	return func(message []byte) (SASLStep, error) {
		if len(message) == 0 {
			return SASLStep{Challenge: []byte("more")}, nil
		}
		if string(message) == "stale" {
			return SASLStep{Principal: "User:a", Lifetime: time.Minute, ClientErr: errors.New("starting"), Provisional: true}, nil
		}
		if string(message) != "secret" {
			return SASLStep{}, errors.New("wrong")
		}
		return SASLStep{Principal: "User:a", Lifetime: time.Minute}, nil
	}
}}

func saslFrame(step string) []byte {
	var req kmsg.Request
	switch kind, arg, _ := strings.Cut(step, ":"); kind {
	case "raw":
		return append(binary.BigEndian.AppendUint32(nil, uint32(len(arg))), arg...)
	case "v0", "v1":
		req = &kmsg.SASLHandshakeRequest{Version: int16(kind[1] - '0'), Mechanism: arg}
	case "auth":
		req = &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte(arg)}
	case "versions":
		req = &kmsg.ApiVersionsRequest{}
	case "cluster":
		req = &kmsg.DescribeClusterRequest{}
	case "create":
		req = &kmsg.CreateTopicsRequest{Version: 7}
	case "hello":
		req = &node2
	case "internal":
		req = &wire.PeerHello{ClusterID: arg, Node: InternalClient}
	default:
		req = &kmsg.MetadataRequest{}
	}
	return wire.AppendRequest(nil, 0, "c", req)
}

// converse returns for each step its error code, or its principal if it reaches the node.
func converse(c *Conn, steps string) (results []string) {
	var now clock.Instant
	for step := range strings.FieldsSeq(steps) {
		if d, err := time.ParseDuration(step); err == nil {
			now = now.Add(d)
			continue
		}
		var r broker.Request
		c.Feed(saslFrame(step))
		ok, err := c.Next(now, &r)
		if ok {
			results = append(results, r.Principal.String())
			c.server.Reply(r.Caller, wire.Response{})
		}
		responses := c.Take(nil)
		for _, r := range responses {
			switch body := r.response.Body.(type) {
			case *kmsg.SASLHandshakeResponse:
				results = append(results, fmt.Sprint(body.ErrorCode))
			case *kmsg.SASLAuthenticateResponse:
				results = append(results, fmt.Sprint(body.ErrorCode))
			case *kmsg.ApiVersionsResponse:
				results = append(results, fmt.Sprint(body.ErrorCode))
			case rawToken, *wire.PeerHelloResponse:
				results = append(results, "reply")
			}
		}
		if c.Sent(responses) || err != nil {
			return append(results, "closed")
		}
	}
	return results
}

func TestSASLConversations(t *testing.T) {
	const login = "v1:A auth:secret "
	for _, x := range []struct {
		self        *wire.PeerHello
		sasl        *SASL
		steps, want string
	}{
		{nil, nil, login + "metadata", "34 34 User:ANONYMOUS"},
		{nil, testSASL, "versions " + login + "metadata auth:secret metadata", "User:ANONYMOUS 0 0 User:a 34 User:a"},
		{nil, testSASL, "metadata", "closed"},
		{nil, testSASL, "auth:secret", "closed"},
		{nil, testSASL, "v1:C", "33 closed"},
		{nil, testSASL, "v1:A v1:A", "0 34 closed"},
		{nil, testSASL, "v1:A versions", "0 34 closed"},
		{nil, testSASL, login + "v1:A versions", "0 0 0 34 closed"},
		{nil, testSASL, "v1:A metadata", "0 closed"},
		{nil, testSASL, "v1:A auth:wrong", "0 58 closed"},
		{nil, testSASL, "v1:A auth:" + strings.Repeat("x", 256), "0 closed"},
		{nil, testSASL, strings.Repeat("versions ", 9), strings.Repeat("User:ANONYMOUS ", 8) + "closed"},
		{nil, testSASL, "v0:A raw:secret metadata", "0 reply User:a"},
		{nil, testSASL, "v0:GSSAPI raw: raw:secret metadata", "0 reply User:a"},
		{nil, testSASL, "v0:A raw:", "0 closed"},
		{nil, testSASL, "v0:A raw:wrong", "0 closed"},
		{nil, testSASL, "v0:A raw:four", "0 closed"},
		{nil, testSASL, login + "59s metadata 2s metadata", "0 0 User:a closed"},
		{nil, testSASL, login + "2m " + login + "59s metadata 2s metadata", "0 0 0 0 User:a closed"},
		{nil, testSASL, login + "2m v1:A metadata", "0 0 0 closed"},
		{nil, testSASL, login + "v1:A auth:wrong", "0 0 0 58 closed"},
		{nil, testSASL, login + "v1:B auth:secret", "0 0 0 58 closed"},
		{nil, testSASL, login + "internal:c", "0 0 closed"},
		{&node1, testSASL, "hello", "closed"},
		{&node1, testSASL, "versions cluster", "User:ANONYMOUS closed"},
		{&node1, testSASL, "versions " + login + "cluster metadata", "User:ANONYMOUS 0 0 User:a closed"},
		{&node1, testSASL, "versions " + login + "cluster 2m cluster", "User:ANONYMOUS 0 0 User:a closed"},
		{&node1, testSASL, "versions " + login + "hello", "User:ANONYMOUS 0 0 closed"},
		{&node1, testSASL, "versions " + login + "internal:c", "User:ANONYMOUS 0 0 closed"},
		{&node1, testSASL, "versions v0:A raw:secret cluster", "User:ANONYMOUS 0 reply User:a"},
		{&node1, nil, "versions cluster hello", "User:ANONYMOUS User:ANONYMOUS closed"},
		{&node1, nil, "cluster hello", "User:ANONYMOUS closed"},
		{&node1, testSASL, "cluster", "closed"},
		{&node1, testSASL, login + "cluster hello", "0 0 User:a closed"},
		{&node1, testSASL, "v1:A auth:stale cluster", "0 0 closed"},
		{&node1, nil, "internal:c versions metadata", "reply Node:internal Node:internal"},
		{&node1, testSASL, login + "metadata", "0 0 closed"},
		{&node1, testSASL, login + "internal:other", "0 0 reply closed"},
		{&node1, testSASL, login + "internal:c 59s metadata 2s metadata", "0 0 reply Node:internal closed"},
		{&node1, testSASL, login + "internal:c v1:A metadata", "0 0 reply 34 Node:internal"},
		{&node1, testSASL, login + "2m hello", "0 0 closed"},
		{&node1, testSASL, login + "hello 2m create", "0 0 reply User:a"},
		{&node1, testSASL, "v1:A auth:stale hello create 2m create", "0 0 reply User:a closed"},
		{&node1, testSASL, "v1:A auth:stale versions", "0 0 closed"},
		{&node1, testSASL, "versions v1:A auth:stale", "User:ANONYMOUS 0 58 closed"},
		{&node1, testSASL, login + "versions cluster 2m cluster", "0 0 User:a User:a closed"},
		{&node1, testSASL, login + "versions 2m " + login + "cluster hello", "0 0 User:a 0 0 User:a closed"},
	} {
		s := NewServer(DefaultConfig())
		c := accept(t, s, 1, Endpoint{Self: x.self})
		c.Secure(wire.Anonymous, "", x.sasl)
		if got := strings.Join(converse(c, x.steps), " "); got != x.want {
			t.Errorf("%s: got %s, want %s", x.steps, got, x.want)
		}
		if c.Close(); s.Usage() != (Usage{}) {
			t.Errorf("%s: %+v is left", x.steps, s.Usage())
		}
	}
}

func FuzzSASL(f *testing.F) {
	f.Add(slices.Concat(saslFrame("v1:A"), saslFrame("auth:secret"), saslFrame("metadata"), saslFrame("v1:A")))
	f.Add(slices.Concat(saslFrame("versions"), saslFrame("v0:A"), saslFrame("raw:wrong"), saslFrame("metadata")))
	f.Add(slices.Concat(saslFrame("v1:A"), saslFrame("auth:wrong"), saslFrame("metadata")))
	f.Fuzz(func(t *testing.T, input []byte) {
		c := accept(t, NewServer(DefaultConfig()), 1, Endpoint{})
		c.Secure(wire.Anonymous, "", testSASL)
		c.Feed(input)
		var r broker.Request
		for ok, _ := c.Next(0, &r); ok; ok, _ = c.Next(0, &r) {
			key, authenticated := kmsg.Key(r.Body.Key()), r.Principal == "User:a" && strings.Contains(string(input), "secret")
			if key == kmsg.SASLAuthenticate || key != kmsg.ApiVersions && !authenticated {
				t.Fatalf("%s of %s reached the node", key.Name(), r.Principal)
			}
		}
	})
}

func TestMutedConnectionRespondsButAdmitsNothing(t *testing.T) {
	s := NewServer(DefaultConfig())
	c, end := accept(t, s, 1, Endpoint{}), clock.Instant(time.Hour)
	r := feed(t, c, request(0, 0))[0]
	s.Mute(r.Caller, time.Hour, 0)
	if !s.Reply(r.Caller, wire.Response{}) || len(feed(t, c, request(1, 10))) > 0 || c.Deadline(0) != end {
		t.Fatal("want the response now, and the next request after the throttle time")
	}
	wantErr(t, c.Expire(end), nil)
	_, resumed := s.Resumed()
	if ok, err := c.Next(end, &r); !resumed || !ok {
		t.Fatal("not resumed:", err)
	}
}
