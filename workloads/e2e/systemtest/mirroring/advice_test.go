package mirroring

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

func TestRecordsThatOnlyTheSourceHasAreReported(t *testing.T) {
	t.Parallel()
	source, dest := start(t, 1, "pawl.trash.retention.ms=86400000"), start(t, 1, "log.retention.check.interval.ms=100")
	source.run("topic create orders", "topic create brief")
	source.produce("orders", 3)
	source.produce("brief", 2)
	dest.run("link create old --from " + source.Nodes[0].Addr)
	dest.awaitCopy(source, "orders")
	dest.awaitCopy(source, "brief")

	// Only the source has a trash, which lets it undo a lowered retention.
	source.run("topic config orders --set retention.ms=1")
	dest.run("topic config brief --set retention.ms=1")
	dest.await(0, "link verify old", "5 offsets that the source has")
	source.run("topic config orders --delete retention.ms")
	dest.await(1, "link promote old --timeout 1s", "orders-0 starts at offset 3 here, and at 0 on the source", "delete the topic here", "!brief")
	dest.DeleteTopic("orders")
	dest.expect(0, "link promote old --timeout 2m", "warning: partition brief-0 starts at offset 2", "!orders-0 starts")
	dest.awaitCopy(source, "orders")

	source.produce("orders", 1)
	const advice = "consume orders --partition 0 --from 3"
	dest.expect(1, "link verify old", "the source continues to offset 4", advice, "!deleting")
	source.expect(0, advice+" --until-end", "^orders0\n$")

	dest.expect(1, "link delete old", "orders-0 has changed", "pawl link verify old", "--force")
	dest.produce("orders", 2) // the source is no longer ahead
	dest.expect(1, "link delete old", "orders-0 has changed")
	dest.run("link delete old --force")
}

func TestExclusionsAddUp(t *testing.T) {
	t.Parallel()
	source, dest := start(t, 1), start(t, 1)
	source.run("topic create orders", "topic create private", "topic create other")
	source.produce("orders", 3)
	dest.run("link create old --exclude-topic private --exclude-group first --skip acls --from " + source.Nodes[0].Addr)
	dest.awaitCopy(source, "orders")
	dest.run("group seek mixed --share --topic orders --to 1", "topic create taken", "link failover old --topic other --yes")
	dest.DeleteTopic("other")
	source.run("group seek mixed --topic orders --to 2", "topic create taken")
	dest.await(1, "link promote old --dry-run --timeout 1s", "group mixed: has another type here.*--exclude-group")
	dest.await(0, "link verify old", "problem: topic taken: already exists")

	dest.expect(0, "link update old --exclude-topic taken --exclude-group mixed --skip quotas", "!private", "!problem", "other: .*only a new link")
	dest.expect(0, "link status old --json", `"first","mixed"`, `"acls","quotas"`)
	dest.expect(0, "link update old --exclude-topic= --exclude-topic taken --skip= --dry-run", "private", "!problem")
	dest.awaitLog("action=failover", "action=update", "!attempt-promotion")
	dest.run("link promote old")
	dest.expect(0, "link create second --topic other --from "+source.Nodes[0].Addr, "Mirror 1 topic")
}

func TestTieredMirror(t *testing.T) {
	t.Parallel()
	startTiered := func() cluster {
		return start(t, 1, "remote.log.storage.system.enable=true", "pawl.remote.url=file://"+t.TempDir())
	}
	source, dest := startTiered(), startTiered()
	source.run("topic create events --config remote.storage.enable=true", "topic create table --config cleanup.policy=compact")
	source.produce("events", 3)
	const advice = "--set remote.storage.enable=true"
	dest.expect(0, "link create old --from "+source.Nodes[0].Addr, "events: is tiered on the source.*"+advice)
	dest.expect(0, "link update old "+advice, "!is tiered on the source", "table: is compacted", "!problem")
	dest.await(0, "topic config events", "remote.storage.enable +true")
	dest.awaitCopy(source, "events")
}

// corruptMirror returns a cluster whose only replica of the mirror orders has lost offsets 0 to 2.
func corruptMirror(t *testing.T) cluster {
	source, dest := start(t, 1), start(t, 1, "pawl.monitor.interval.ms=200")
	source.run("topic create orders --config segment.bytes=260") // two batches each
	for range 6 {
		source.produce("orders", 3)
	}
	dest.run("link create old --from " + source.Nodes[0].Addr)
	dest.awaitCopy(source, "orders")
	dest.expect(0, "link promote old --dry-run --timeout 2m", "not compared: .*pawl link verify old")
	node := dest.Nodes[0]
	node.Stop()
	segments, err := filepath.Glob(filepath.Join(node.Dir, "logs", "*.log"))
	must(t, err)
	for _, name := range segments {
		if data, _ := os.ReadFile(name); bytes.Contains(data, []byte("orders1")) {
			must(t, os.WriteFile(name, bytes.Replace(data, []byte("orders1"), []byte("orders?"), 1), 0o600))
		}
	}

	for _, flags := range []string{"--yes", "--yes --last-copy"} {
		dest.expect(1, "recover logs "+flags+" --data-dir "+node.Dir, "start the node and delete the topic", "pawl link failover LINK --topic TOPIC")
	}
	node.Start()
	return dest
}

func TestCorruptMirrorIsRebuiltAfterItsFailover(t *testing.T) {
	t.Parallel()
	dest := corruptMirror(t)
	node := dest.Nodes[0]
	dest.run("link pause old")
	dest.expect(0, "link failover old --topic orders --yes", "The link is paused")
	node.Stop()
	dest.expect(0, "recover logs --yes --data-dir "+node.Dir, "offsets 0-2 are lost")
	node.Start()
	dest.await(0, "consume orders --from start --until-end --timeout 10s", "orders")
}

func TestCorruptMirrorIsCopiedAgain(t *testing.T) {
	t.Parallel()
	dest := corruptMirror(t)
	dest.expect(1, "consume orders --from start --until-end --timeout 2s")
	dest.await(1, "cluster health", "run pawl topic delete orders")
	dest.expect(1, "link promote old --timeout 1s")
	dest.DeleteTopic("orders")
	dest.await(0, "link verify old", "18 equal records")
}

func TestAnUndeletedTopicIsStillWatched(t *testing.T) {
	t.Parallel()
	source, dest := start(t, 1), start(t, 1, "pawl.trash.retention.ms=86400000")
	source.run("topic create orders")
	source.produce("orders", 3)
	dest.run("link create old --from " + source.Nodes[0].Addr)
	dest.awaitCopy(source, "orders")
	dest.run("link promote old", "topic delete orders", "topic undelete orders")
	dest.produce("orders", 1)
	source.produce("orders", 1)
	dest.expect(1, "link delete old", "orders-0 has changed")
}

func TestConcurrentUpdatesLoseNoOption(t *testing.T) {
	t.Parallel()
	source, dest := start(t, 1), start(t, 1)
	source.run("topic create orders")
	dest.run("link create old --from " + source.Nodes[0].Addr)
	var updates sync.WaitGroup
	options := []string{"--set retention.ms=-1", "--exclude-topic first", "--exclude-group second"}
	errs := make([]error, len(options))
	for i, option := range options {
		updates.Go(func() { errs[i] = dest.check(0, "link update old --timeout 2m "+option) })
	}
	updates.Wait()
	for i, option := range options {
		if errs[i] != nil && matches(errs[i].Error(), "repeat the command") {
			dest.run("link update old " + option)
		}
	}
	dest.expect(0, "link status old --json", `"retention.ms":"-1"`, "first", "second")

	dest.await(0, "topic config orders", `retention.ms +-1`)
	dest.expect(0, "link update old --dry-run --set retention.ms=1000", `topic orders: changing retention.ms from "-1" to "1000" deletes`)
}

func TestAnUpdateNamesTheMirrorsThatItDoesNotReach(t *testing.T) {
	t.Parallel()
	source, dest := start(t, 1), start(t, 1)
	source.run("topic create orders", "topic create gone")
	dest.run("link create old --from " + source.Nodes[0].Addr)
	source.run("topic delete gone")
	dest.await(0, "link status old", "gone +failed")
	dest.run("link pause old")
	const update = "link update old --set retention.ms=-1"
	dest.expect(0, update, "orders: keeps its retention.ms until the link is resumed", "gone: keeps .*pawl topic config gone --set '?retention.ms=-1")
	dest.run("topic config gone --set retention.ms=-1")
	dest.expect(0, update, "!gone: keeps")
}

func TestAnOfflineCoordinatorOfTheSourceIsAProblem(t *testing.T) {
	t.Parallel()
	source, dest := start(t, 3, "offsets.topic.replication.factor=1"), start(t, 1)
	source.run("topic create orders", "group seek billing --topic orders --to 0")
	dest.run("link create old --from " + strings.Join(source.Addrs(), ","))
	dest.await(0, "group list", "billing")
	source.Nodes[2].Kill() // each node has one of the three partitions
	dest.await(0, "link status old", "problem: link old: .*__consumer_offsets: LEADER_NOT_AVAILABLE", "!only here")
}

func TestDeletionNoticesANewTopicAfterAPromotionByTopic(t *testing.T) {
	t.Parallel()
	source, dest := start(t, 1), start(t, 1)
	source.run("topic create orders")
	dest.run("link create old --from "+source.Nodes[0].Addr, "link promote old --topic orders", "link pause old")
	source.run("topic create late")
	dest.expect(1, "link delete old", "topic late: has appeared")
	dest.run("link resume old")
	dest.await(0, "link status old", "late +mirroring")
	dest.run("link promote old", "link delete old")
}

func TestALostObjectBlocksThePromotion(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	source, dest := start(t, 1), start(t, 1, "remote.log.storage.system.enable=true", "pawl.remote.url=file://"+store,
		"remote.log.manager.task.interval.ms=100", "log.retention.check.interval.ms=100", "log.segment.delete.delay.ms=0", "pawl.monitor.interval.ms=200")
	source.run("topic create orders --config segment.bytes=200")
	for range 20 {
		source.produce("orders", 3)
	}
	dest.run("link create old --set remote.storage.enable=true --set local.retention.ms=1 --from " + source.Nodes[0].Addr)
	first := func(pattern ...string) string {
		names, _ := filepath.Glob(filepath.Join(pattern...))
		return append(names, "")[0]
	}
	var object string
	testcluster.Await(t, func() error {
		object = first(store, "topics", "*", "0", "*")
		if id := filepath.Base(filepath.Dir(filepath.Dir(object))); object == "" || first(dest.Nodes[0].Dir, "logs", id+"-0.00000000000000000000.*.log") != "" {
			return errors.New("the first segment is still local")
		}
		return nil
	})
	dest.Nodes[0].Stop() // which empties its cache
	must(t, os.Rename(object, object+".away"))
	dest.Nodes[0].Start()
	dest.expect(1, "consume orders --from start --count 1 --timeout 2s")
	dest.await(1, "cluster health", "remote-log-failing")
	dest.expect(1, "link promote old", "nothing was promoted: .*orders/0: an object")
	must(t, os.Rename(object+".away", object))
	dest.await(0, "consume orders --from start --count 1 --timeout 2s")
	dest.await(0, "link promote old")
}
