package share

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/wire"
)

func TestOneClientCannotTakeAllSessions(t *testing.T) {
	h := newTestHost(t, 1, 1)
	// open opens a session, and returns the message of its rejection.
	open := func(principal wire.Principal, host string, conn, member int) string {
		clear(h.epochs)
		h.lastSeq++
		req := &wire.Request{Body: h.fetchRequest(fmt.Sprint(member), 1), Principal: principal, ClientHost: host}
		h.m.HandleRequest(wire.Caller{Conn: uint64(conn), Seq: h.lastSeq}, req, h.at())
		h.flush()
		if resp, ok := h.replies[h.lastSeq].(*kmsg.ShareFetchResponse); ok && resp.ErrorCode == kerr.ShareSessionLimitReached.Code {
			return *resp.ErrorMessage
		}
		return ""
	}
	admitted := func(rejection string) {
		t.Helper()
		if rejection != "" {
			t.Fatal(rejection)
		}
	}
	rejected := func(rejection, owner string, limit int64) {
		t.Helper()
		name := "share sessions of " + owner
		isFull := func(l health.Limit) bool { return l.Name == name && l.Used == limit && l.Max == limit }
		if !strings.Contains(rejection, fmt.Sprint(name, " are limited to ", limit)) || !slices.ContainsFunc(h.m.Limits(), isFull) {
			t.Fatalf("got %q and %+v, want %d %s", rejection, h.m.Limits(), limit, name)
		}
	}
	for i := range 1500 {
		admitted(open(wire.Anonymous, "a", i/100, i))
	}
	rejected(open(wire.Anonymous, "a", 0, -1), "one connection of User:ANONYMOUS at a", 100)
	rejected(open(wire.Anonymous, "a", 15, -1), "User:ANONYMOUS at a", 1500)
	admitted(open(wire.Anonymous, "a", 15, 0)) // replaces a session
	admitted(open(wire.Anonymous, "b", 16, -1))
	for conn := range uint64(17) {
		h.m.ConnClosed(conn)
	}
	if len(h.m.sessions.usage) > 0 {
		t.Fatalf("usage without sessions: %v", h.m.sessions.usage)
	}

	setMax := func(value string) {
		h.m.broker, _ = metadata.NewBrokerConfig([]metadata.Config{{Name: maxSessionsConfig, Value: value}})
	}
	setMax("2") // a client's share is rounded up
	admitted(open("User:alice", "0", 0, 0))
	admitted(open("User:alice", "1", 1, 1))
	setMax("4")
	for i := range 3 {
		admitted(open("User:alice", fmt.Sprint(i), i, i))
	}
	rejected(open("User:alice", "3", 3, 3), "User:alice", 3)
	admitted(open("User:bob", "0", 4, 4))
	rejected(open("User:alice", "3", 3, 4), "User:alice", 3) // bob's session would become hers
	rejected(open("User:bob", "0", 5, 5), "the broker", 4)
	setMax("8")
	admitted(open("User:alice", "3", 3, 3))
}
