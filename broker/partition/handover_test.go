package partition

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// script runs the commands of the data-driven tests, one per line.
func (c *cluster) script(text string) {
	for line := range strings.Lines(strings.TrimSpace(text)) {
		words := strings.Fields(line)
		d := &datadriven.TestData{Cmd: words[0]}
		for _, w := range words[1:] {
			key, value, _ := strings.Cut(w, "=")
			d.CmdArgs = append(d.CmdArgs, datadriven.CmdArg{Key: key, Vals: []string{value}})
		}
		c.command(d)
	}
}

// A record of epoch 0 that is committed in epoch 2 must be known as committed after a crash.
// Otherwise a copy of the log of epoch 1's leader would win a comparison with it.
func TestCommittingRecordsOfAnOldEpochRequestsACheckpoint(t *testing.T) {
	for epoch, want := range map[int]bool{1: false, 2: true} {
		c := newCluster(t)
		c.script(fmt.Sprintf(`
assign leader=1 isr=1,2 replicas=1,2 nodes=1,2
produce acks=1
run
fetch node=2
run node=2
assign leader=1 epoch=%d state=2 isr=1,2 replicas=1,2 nodes=1,2
fetch node=2
progress node=2
fetch node=2`, epoch))
		if n := c.nodes[1]; n.table.Status()[0].HighWatermark != 1 || n.wantsCheckpoint != want {
			t.Errorf("epoch %d: checkpoint %t after\n%s", epoch, n.wantsCheckpoint, &c.sb)
		}
	}
}
