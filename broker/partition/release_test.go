package partition

import (
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// do runs one script command.
func (c *cluster) do(line string) {
	cmd, args, err := datadriven.ParseLine(line)
	if err != nil {
		c.t.Fatal(err)
	}
	c.command(&datadriven.TestData{Cmd: cmd, CmdArgs: args})
}

func TestProduceIsReleasedOnceItWaitsOnlyForFollowers(t *testing.T) {
	for _, x := range []struct {
		acks              acks
		released, replies int
	}{{acksAll, 1, 0}, {acksLeader, 0, 1}} {
		c := newCluster(t)
		c.do("assign leader=1 isr=1,2")
		n, out := c.nodes[1], Output{}
		c.produce(n, int16(x.acks), record.NewBuilder().Append(1, nil, nil).Build(record.Options{}), &out)
		flight, _ := job.Begin(n.jobs, out.Jobs)
		for _, early := range flight.UnsyncedResults() {
			n.table.Done(early, c.at, &out)
		}
		if len(out.Released) > 0 {
			t.Fatal("released before the journal has the batch")
		}
		flight.SyncSegments()
		if n.table.Done(flight.Finish()[0], c.at, &out); len(out.Released) != x.released || len(out.Replies) != x.replies {
			t.Errorf("acks=%d: %d released, %d replies", x.acks, len(out.Released), len(out.Replies))
		}
	}
}
