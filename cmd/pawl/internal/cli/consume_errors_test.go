package cli

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/security"
)

func TestErrorsThatAConsumerSurvives(t *testing.T) {
	session := func(err error) kgo.FetchError { return kgo.FetchError{Err: &kgo.ErrGroupSession{Err: err}} }
	partition := func(err error) kgo.FetchError { return kgo.FetchError{Topic: "t", Err: err} }
	for e, want := range map[kgo.FetchError]bool{
		session(kerr.SaslAuthenticationFailed):   true,
		session(security.ErrTokenEndpoint):       true,
		session(io.EOF):                          true,
		session(kerr.UnknownMemberID):            true,
		session(kerr.CoordinatorNotAvailable):    true,
		session(kerr.GroupAuthorizationFailed):   false,
		session(kerr.InconsistentGroupProtocol):  false,
		session(kerr.GroupMaxSizeReached):        false,
		partition(kerr.SaslAuthenticationFailed): true,
		partition(security.ErrTokenEndpoint):     true,
		partition(&kgo.ErrDataLoss{}):            true,
		partition(kerr.TopicAuthorizationFailed): false,
		partition(kerr.UnknownTopicID):           false,
		partition(errors.New("invalid crc")):     false,
	} {
		p := &printer{console: &Console{Err: io.Discard}, session: &groupSession{}, logins: &loginHook{warnings: io.Discard}}
		topics := []kgo.FetchTopic{{Topic: e.Topic, Partitions: []kgo.FetchPartition{{Err: e.Err}}}}
		if _, err := p.print(t.Context(), kgo.Fetches{{Topics: topics}}); (err == nil) != want {
			t.Errorf("%+v: got %v, want survival: %t", e, err, want)
		}
	}
}

// fakeTopic returns a cluster whose topic t has the lines as records.
func fakeTopic(t *testing.T, lines string) (*kfake.Cluster, pawl) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	p := pawl{t, c.ListenAddrs()[0]}
	p.ok(lines, "produce", "t")
	return c, p
}

func TestGroupMemberOutlivesARejectedJoin(t *testing.T) {
	code := kerr.SaslAuthenticationFailed.Code
	for flags, rejection := range map[string]kmsg.Response{
		"":        &kmsg.JoinGroupResponse{ErrorCode: code},
		"--share": &kmsg.ShareGroupHeartbeatResponse{ErrorCode: code},
	} {
		c, p := fakeTopic(t, "a\n")
		if flags != "" {
			p.line("group config g --set share.auto.offset.reset=earliest")
		}
		c.ControlKey(rejection.Key(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			rejection.SetVersion(req.GetVersion())
			return rejection, nil, true
		})
		if code, out, stderr := p.run("", strings.Fields("consume t --group g --count 1 "+flags)...); code != ExitOK || out != "a\n" {
			t.Errorf("%q: exit %d, printed %q and %q", flags, code, out, stderr)
		}
	}
}

// rejectJoins fails every later attempt to join with an error after which the client tries again, and reports each attempt.
func rejectJoins(c *kfake.Cluster) <-chan struct{} {
	attempts := make(chan struct{}, 1)
	c.ControlKey(kmsg.JoinGroup.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		select {
		case attempts <- struct{}{}:
		default:
		}
		return &kmsg.JoinGroupResponse{Version: req.GetVersion(), ErrorCode: kerr.UnknownServerError.Code}, nil, true
	})
	return attempts
}

func TestMemberThatNeverJoinsFails(t *testing.T) {
	c, p := fakeTopic(t, "a\n")
	rejectJoins(c)
	code, out, stderr := p.run("", strings.Fields("consume t --group g --count 1 --timeout 20s")...)
	if code != ExitFailure || !strings.Contains(stderr, "pawl consume: topic t: group g: unable to join") {
		t.Errorf("exit %d, printed %q and %q", code, out, stderr)
	}
}

func TestMemberThatEndsWithoutItsSessionFails(t *testing.T) {
	c, p := fakeTopic(t, "a\n")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	c.ControlKey(kmsg.Heartbeat.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		attempts := rejectJoins(c)
		go func() {
			<-attempts
			interrupt()
		}()
		return &kmsg.HeartbeatResponse{Version: req.GetVersion(), ErrorCode: kerr.UnknownServerError.Code}, nil, true
	})
	var stderr strings.Builder
	app := New(strings.NewReader(""), io.Discard, &stderr, func(string) string { return "" })
	code := app.Execute(ctx, app.Root(), strings.Fields("consume t --group g --brokers "+p.brokers))
	if code != ExitFailure || !strings.Contains(stderr.String(), "group g: the member has lost its session") {
		t.Errorf("exit %d, printed %q", code, stderr.String())
	}
}

func TestOnlyTheLastCommitMustSucceed(t *testing.T) {
	c, p := fakeTopic(t, "a\n")
	rejected := make(chan struct{}, 1)
	reject := func(r kmsg.Request) (kmsg.Response, error, bool) {
		resp := r.ResponseKind().(*kmsg.OffsetCommitResponse)
		topic := r.(*kmsg.OffsetCommitRequest).Topics[0]
		resp.Topics = []kmsg.OffsetCommitResponseTopic{{
			Topic: topic.Topic, TopicID: topic.TopicID, Partitions: []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: kerr.RebalanceInProgress.Code}},
		}}
		rejected <- struct{}{}
		return resp, nil, true
	}
	c.ControlKey(kmsg.OffsetCommit.Int16(), reject)
	printed, exit := startCommand(t, "consume t --group g --count 2 --brokers "+p.brokers)
	go io.Copy(io.Discard, printed)
	<-rejected
	p.ok("b\nc\n", "produce", "t")
	if code := <-exit; code != ExitOK {
		t.Fatalf("exit %d after a failed commit that a later one has replaced", code)
	}
	c.ControlKey(kmsg.OffsetCommit.Int16(), reject)
	code, out, stderr := p.run("", strings.Fields("consume t --group g --count 1")...)
	if code != ExitFailure || out != "c\n" || !strings.Contains(stderr, "commit: REBALANCE_IN_PROGRESS") {
		t.Errorf("exit %d, printed %q and %q", code, out, stderr)
	}
}

// A restored log may end below a group's commit, and still have its leader epoch.
func TestGroupContinuesAfterATruncation(t *testing.T) {
	c, p := fakeTopic(t, "a\n")
	client, err := kgo.NewClient(kgo.SeedBrokers(p.brokers))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: "t", At: 100, LeaderEpoch: 0})
	if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), "g", offsets); err != nil {
		t.Fatal(err)
	}
	fetching := make(chan struct{})
	signal := sync.OnceFunc(func() { close(fetching) })
	c.ControlKey(kmsg.Fetch.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if topics := req.(*kmsg.FetchRequest).Topics; len(topics) > 0 && topics[0].Partitions[0].FetchOffset == 1 {
			signal()
		}
		return nil, nil, false
	})
	go func() {
		<-fetching
		p.run("b\nc\n", "produce", "t")
	}()
	line := strings.Fields("consume t --group g --count 1 --timeout 20s")
	code, out, stderr := p.run("", line...)
	if code != ExitOK || out != "b\n" || !strings.Contains(stderr, "warning: topic t partition 0 lost records") {
		t.Fatalf("exit %d, printed %q and %q", code, out, stderr)
	}
	if got := p.ok("", line...); got != "c\n" {
		t.Errorf("the next run printed %q", got)
	}
}
