//go:build outages

package outages

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

func segments(n *testcluster.Node, topic kadm.TopicDetail) []string {
	names, _ := filepath.Glob(filepath.Join(n.Dir, "logs", fmt.Sprintf("%x-0.*.log", topic.ID[:]))) // the pattern is valid
	return names
}

func TestScrubRepairsUnreadData(t *testing.T) {
	c := testcluster.New(t, *pawlBinary, nodes, "pawl.scrub.interval.ms=500")
	startUnfenced(t, c)
	n := c.Nodes[0]
	sole, replicated := createOn(t, c, "sole", 1), createOn(t, c, "replicated", 1, 2, 3)
	for _, topic := range []kadm.TopicDetail{sole, replicated} {
		writeAndRead(t, c, n, topic)
		f, err := os.OpenFile(segments(n, topic)[0], os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		if _, err = f.WriteAt([]byte("corrupt"), 100_000); cmp.Or(err, f.Close()) != nil {
			t.Fatal("cannot corrupt the segment:", err)
		}
	}
	want, err := os.ReadFile(segments(c.Nodes[1], replicated)[0])
	if err != nil {
		t.Fatal(err)
	}
	testcluster.Await(t, func() error {
		if !strings.Contains(n.Log(), "scrub found corruption") {
			return errors.New("the corruption of the sole replica is not logged")
		}
		for _, name := range segments(n, replicated) {
			if got, err := os.ReadFile(name); err == nil && bytes.Equal(got, want) {
				return nil
			}
		}
		return errors.New("the replica is not repaired")
	})
	c.AwaitInSync()
	if err := produce(t.Context(), connect(c, n), sole, 0, 1); err != nil {
		t.Errorf("the sole replica is out of service: %v", err)
	}
}
