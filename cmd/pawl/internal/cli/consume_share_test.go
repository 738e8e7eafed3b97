package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Each new member may wait a heartbeat interval for its assignment.
func TestShareCountJoinsOnce(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "jobs"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	p := pawl{t, c.ListenAddrs()[0]}
	p.line("group config workers --set share.auto.offset.reset=earliest")
	p.ok("job\njob\njob\n", "produce", "jobs")
	var joins atomic.Int32
	c.ControlKey(int16(kmsg.ShareGroupHeartbeat), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if req.(*kmsg.ShareGroupHeartbeatRequest).MemberEpoch == 0 {
			joins.Add(1)
		}
		return nil, nil, false
	})
	printed, exit := startCommand(t, "consume jobs --group workers --share --count 4 --brokers "+p.brokers)
	if _, err := io.ReadFull(printed, make([]byte, 3*len("job\n"))); err != nil {
		t.Fatal(err)
	}
	p.ok("job\n", "produce", "jobs")
	rest, _ := io.ReadAll(printed)
	if code := <-exit; code != ExitOK || string(rest) != "job\n" {
		t.Fatalf("exit %d, printed %q", code, rest)
	}
	if got := joins.Load(); got != 1 {
		t.Errorf("the command joined the group %d times", got)
	}
}

// startCommand runs a command line in the background. The caller must read all that it prints.
func startCommand(t *testing.T, line string) (printed io.Reader, exit <-chan int) {
	printed, out := io.Pipe()
	code := make(chan int, 1)
	go func() {
		defer out.Close()
		app := New(strings.NewReader(""), out, t.Output(), func(string) string { return "" })
		code <- app.Execute(t.Context(), app.Root(), strings.Fields(line))
	}()
	return printed, code
}

// The queue has more records than --count has left.
func TestShareCountAcquiresOnlyWhatItPrints(t *testing.T) {
	p, _ := queue(t, false)
	jobs := func(from, to int) (lines string) {
		for i := from; i < to; i++ {
			lines += fmt.Sprintln(i)
		}
		return lines
	}
	p.ok(jobs(0, 3), "produce", "jobs", "--partition", "0")

	printed, exit := startCommand(t, "consume jobs --group workers --share --count 8 --brokers "+p.brokers)
	first := make([]byte, len(jobs(0, 3)))
	if _, err := io.ReadFull(printed, first); err != nil {
		t.Fatal(err)
	}
	p.ok(jobs(3, 20), "produce", "jobs", "--partition", "0")
	rest, _ := io.ReadAll(printed)
	if code, got := <-exit, string(first)+string(rest); code != ExitOK || got != jobs(0, 8) {
		t.Fatalf("exit %d, printed %q", code, got)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(p.brokers, ",")...), kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var left string
	for len(left) < len(jobs(8, 20)) && ctx.Err() == nil {
		for _, r := range client.PollFetches(ctx).Records() {
			left += fmt.Sprintf("%s\n", r.Value)
			if r.DeliveryCount() != 1 {
				t.Errorf("record %s has had %d deliveries", r.Value, r.DeliveryCount())
			}
		}
	}
	if left != jobs(8, 20) {
		t.Errorf("the queue has %q", left)
	}
}
