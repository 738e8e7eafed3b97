package tiering

import (
	"os"
	"strings"
	"testing"
)

// Recoveries that meet a topic in the trash.

// trashEvents starts a cluster, uploads three records to events, and deletes that topic. It returns the records' keys.
func trashEvents(t *testing.T, size int, s store) (cluster, []string) {
	c := startEvents(t, size, s)
	c.run("cluster config --set pawl.trash.retention.ms=86400000")
	keys := c.write("k", 3)
	c.evict(3)
	c.run("topic delete events")
	return c, keys
}

func TestLostObjectInTheTrashIsSkippedAsAdvised(t *testing.T) {
	t.Parallel()
	s := newDirStore(t)
	c, keys := trashEvents(t, 1, s)
	s.lose(t, 1)
	c.follow(`(topic undelete|recover skip) events@[^;\n]+`, "")
	c.follow(`recover skip events 0 1-1`, "")
	c.expectKeys(keys[:1], keys[2:])
}

func TestUncleanElectionOfAllIncludesTheTrash(t *testing.T) {
	t.Parallel()
	c, keys := trashEvents(t, 3, newDirStore(t))
	survivor := c.Nodes[2]
	survivor.Stop()
	for _, n := range c.Nodes[:2] {
		n.Kill()
		must(t, os.RemoveAll(n.Dir))
	}
	c.run("recover quorum --yes --data-dir " + survivor.Dir)
	c.Start()
	c.run("cluster elect --all --unclean")
	c.run("topic undelete events")
	c.AwaitInSync("events")
	c.expectKeys(keys)
}

func TestRecoverStoreErasesOnlyTopicsThatAreGivenUp(t *testing.T) {
	t.Parallel()
	s := newDirStore(t)
	c, keys := trashEvents(t, 1, s)
	node := c.Nodes[0]
	node.Stop()
	cold := copyDir(t, node.Dir)
	c.Start()
	c.run("topic undelete events")
	later := c.write("later", 2)
	c.evict(5)
	node.Stop()
	node.Dir = cold
	c.Start()
	const advice = "recover store --give-up events"
	c.expectFailure(advice, "recover store --yes")
	c.run("topic undelete events")
	c.run("recover store --dry-run")
	c.run("topic delete events")
	c.run("topic purge events")
	c.expectFailure(advice, "recover store --yes")
	c.expectFailure(advice, "recover remote --yes --from "+s.url.String())
	c.expectFailure("no other copy claims it", "recover store --yes --give-up events,typo")

	node.Stop()
	saved := copyDir(t, strings.TrimPrefix(s.url.String(), "file://"))
	other := newCluster(t, 1, newDirStore(t).url)
	other.Start()
	other.run("recover remote --yes --topic events --from file://" + saved)
	other.expectKeys(keys, later)

	c.Start()
	expectMatches(t, c.run(advice+" --yes"), "lacks: events")
	s.awaitNoObjects(t)
}
