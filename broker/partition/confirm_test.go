package partition

import (
	"github.com/cockroachdb/datadriven"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// confirmCommand runs the commands about reads without a lease.
func (c *cluster) confirmCommand(n *member, d *datadriven.TestData) {
	switch d.Cmd {
	case "upgrade":
		image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{&metadata.SetFeatureLevel{Level: metadata.NewestLevel}})
		if err != nil {
			c.t.Fatal(err)
		}
		n.table.SetImage(image)
	case "deliver-checks":
		checks := n.checks
		n.checks = nil
		for _, check := range checks {
			var out Out
			to := c.nodes[check.To]
			to.table.Handle(wire.Caller{}, &wire.Request{Body: check.Req, Peer: n.id}, c.at, &out)
			c.act(to, &out)
		}
	}
}
