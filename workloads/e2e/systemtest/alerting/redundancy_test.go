//go:build unix

package alerting

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

func TestAdviceMakesTopicsSurviveADiskOrARack(t *testing.T) {
	t.Parallel()
	c := testcluster.New(t, testcluster.Build(t, "."), 3, "offsets.topic.replication.factor=1", "offsets.topic.num.partitions=2")
	for i, n := range c.Nodes {
		n.Settings = append(n.Settings, fmt.Sprint("broker.rack=r", i/2))
	}
	c.Start()
	c.CreateTopic("safe", 1)
	c.CreateTopic("racked", 1, "min.insync.replicas=1")
	c.MustRun("cluster", "move", "racked", "0", "--to", "1,2")
	c.MustRun("topic", "create", "single", "--replication", "1")
	c.MustRun("group", "seek", "g", "--topic", "safe", "--to", "start")

	awaitAdvice := func(want string) (lines [][]string) {
		testcluster.Await(t, func() error {
			out, err := c.Run("cluster", "health")
			lines = regexp.MustCompile(`advice: (\S+): .* one (\w+); .*run pawl (.*)`).FindAllStringSubmatch(out, -1)
			got := ""
			for _, line := range lines {
				got += line[1] + ":" + line[2] + " "
			}
			if err != nil || got != want {
				return fmt.Errorf("want success and advice on %q: %v\n%s", want, err, out)
			}
			return nil
		})
		return lines
	}
	for _, line := range awaitAdvice("__consumer_offsets:disk racked:rack single:disk ") {
		c.MustRun(strings.Fields(line[3])...)
	}
	awaitAdvice("")
}
