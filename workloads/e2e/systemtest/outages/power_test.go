//go:build outages && linux

package outages

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"
)

var powerCuts = flag.Int("cuts", 10, "power cuts in each row of TestPowerCuts")

// TestPowerCuts cuts the power of all nodes at once, under load. The control with pawl.flush=os must lose records,
// which shows that a cut discards what was not synced.
func TestPowerCuts(t *testing.T) {
	tb := newTable(t, "file system", "`pawl.commit`", "`pawl.flush`", "cuts", "acknowledged", "lost")
	for _, fileSystem := range []string{"ext4", "xfs"} {
		for _, c := range []struct {
			system system
			flush  string
		}{{"isr", "fsync"}, {"quorum", "fsync"}, {"isr", "os"}} {
			cells := []string{fileSystem, string(c.system), c.flush}
			tb.row(strings.Join(cells, ","), func(t *testing.T) {
				b := startTestbed(t, c.system, fileSystem, "pawl.flush="+c.flush, "log.segment.bytes=1048576")
				b.createTopic(inputTopic, b.victim)
				b.startProbe(5*time.Millisecond, valueBytes)
				started()
				for range *powerCuts {
					b.awaitAcks(200 + rand.N(400))
					b.cyclePower()
					b.events.awaitProgress(t, probeAcks)
				}
				b.awaitInSync()
				acknowledged := b.events.keys(probeAcks)
				lost := acknowledged.missingFrom(b.read(inputTopic))
				report(append(cells, fmt.Sprint(*powerCuts), fmt.Sprint(len(acknowledged)), fmt.Sprint(lost))...)
				if wantLoss := c.flush == "os"; (lost > 0) != wantLoss {
					t.Errorf("pawl.flush=%s lost %d acknowledged records", c.flush, lost)
				}
			})
		}
	}
}

// awaitAcks waits until the probe has n more acknowledgements.
func (b *testbed) awaitAcks(n int) {
	want := len(b.events.list(probeAcks)) + n
	b.await(func(context.Context) error {
		if got := len(b.events.list(probeAcks)); got < want {
			return fmt.Errorf("%d of %d records are acknowledged", got, want)
		}
		return nil
	})
}

func (b *testbed) cyclePower() {
	for _, n := range b.Nodes {
		must(b.t, n.Signal(syscall.SIGSTOP)) // so that no node reacts to the failure of a disk or a peer
	}
	for _, h := range nodeHosts {
		for _, d := range b.disks(h) {
			d.cutPower(b.t)
		}
	}
	for _, h := range nodeHosts {
		b.node(h).Kill()
		for _, d := range b.disks(h) {
			d.unmount(b.t)
			d.mount(b.t)
		}
	}
	for _, n := range b.Nodes {
		must(b.t, n.Start())
	}
}
