package cli

import (
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestShareCountFetchesABatchOnce(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "jobs"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	p := pawl{t, c.ListenAddrs()[0]}
	p.line("group config workers --set share.auto.offset.reset=earliest")
	p.ok(strings.Repeat("job\n", 1000), "produce", "jobs")
	var fetches atomic.Int32
	c.ControlKey(int16(kmsg.ShareFetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		fetches.Add(1)
		return nil, nil, false
	})
	p.expect("consume jobs --group workers --share --count 300", "^job( job){299}$")
	if got := fetches.Load(); got > 10 {
		t.Errorf("300 records took %d fetches", got)
	}
}

// Each fetch returns fewer records than --count, and the last one could return more than are left.
func TestShareCountAcquiresOnlyWhatItPrints(t *testing.T) {
	p, _ := queue(t, false)
	p.line("group config workers --set share.delivery.count.limit=2")
	jobs := func(from, to int) (lines string) {
		for i := from; i < to; i++ {
			lines += fmt.Sprintln(i)
		}
		return lines
	}
	p.ok(jobs(0, 3), "produce", "jobs", "--partition", "0")

	printed, out := io.Pipe()
	exit := make(chan int, 1)
	go func() {
		defer out.Close()
		app := New(strings.NewReader(""), out, t.Output(), func(string) string { return "" })
		exit <- app.Execute(t.Context(), app.Root(), strings.Fields("consume jobs --group workers --share --count 8 --brokers "+p.brokers))
	}()
	first := make([]byte, len(jobs(0, 3)))
	if _, err := io.ReadFull(printed, first); err != nil {
		t.Fatal(err)
	}
	p.ok(jobs(3, 20), "produce", "jobs", "--partition", "0")
	rest, _ := io.ReadAll(printed)
	if code, got := <-exit, string(first)+string(rest); code != ExitOK || got != jobs(0, 8) {
		t.Fatalf("exit %d, printed %q", code, got)
	}
	// A record that had been acquired before would now use up its second delivery, and leave the queue.
	p.line("consume jobs --group workers --share --count 12 --ack release")
	if got := p.ok("", strings.Fields("consume jobs --group workers --share --count 12 --timeout 30s")...); got != jobs(8, 20) {
		t.Errorf("the queue has %q", got)
	}
}
