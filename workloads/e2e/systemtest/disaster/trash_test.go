package disaster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// TestUndoFromTheTrash follows the section on the trash in docs/operations/retention.md.
func TestUndoFromTheTrash(t *testing.T) {
	c := commands{newCluster(t, 3, "offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1",
		"offsets.topic.replication.factor=2", "share.coordinator.state.topic.replication.factor=2", "log.retention.check.interval.ms=100",
		"remote.log.storage.system.enable=true", "pawl.remote.url=file://"+t.TempDir(), "remote.log.manager.task.interval.ms=100"), t}
	c.Start()
	await := func(line, text string) { c.AwaitOutput(text, strings.Fields(line)...) }
	c.expect(0, "topic list --deleted", "the trash is off")
	await("cluster config --set pawl.trash.retention.ms=86400000", "changed")
	await("topic create orders --replication 1 --config remote.storage.enable=true --config segment.bytes=1000000 --config local.retention.bytes=1", "created")
	c.fill("orders", 4)
	c.awaitLocalStart("orders", 1)
	c.expect(0, "group seek billing --topic orders --to 3")
	c.expect(0, "group seek workers --share --topic orders --to 2")
	holder := c.Leader("orders", 0)

	c.expect(0, "topic delete orders", "pawl topic undelete can undo")
	c.expect(0, "topic list --deleted", "orders@")
	c.expect(0, "topic create orders --replication 2")
	c.expect(1, "topic undelete orders", "in use", "--as")

	// A drain takes the only replica along.
	c.expect(0, fmt.Sprint("cluster drain ", holder.ID), "orders@")
	c.expect(0, "topic undelete orders --as orders-old")
	if c.Leader("orders-old", 0) == holder {
		t.Error("the drain has left the deleted topic behind")
	}
	await("group describe billing", "lag 1")
	await("group describe workers", "lag 2")

	c.expect(0, "topic config orders-old --set retention.ms=1", "deletes older records in 24h")
	await("cluster health", "pawl topic config orders-old --now")
	await("consume orders-old --from start --count 4 --format <%o>", "<0><1><2><3>")
	c.expect(0, "topic config orders-old --now")
	await("topic describe orders-old --json", `"start":4`)
	c.expect(0, "cluster config --set log.retention.ms=3600000", "with --now")
	c.expect(0, "cluster config --now")
	testcluster.Await(t, func() error {
		if out, err := c.Run("cluster", "health"); strings.Contains(out, "retention-held") {
			return fmt.Errorf("%s: %v", out, err)
		}
		return nil
	})

	c.expect(1, "topic purge orders", "not in the trash")
	c.expect(0, "topic delete orders")
	c.expect(0, "topic create orders --replication 2")
	c.expect(0, "topic delete orders")
	c.expect(1, "topic purge orders", "2 topics", "--all")
	c.expect(0, "topic purge orders --all")
	c.expect(1, "topic undelete orders", "not in the trash")
}
