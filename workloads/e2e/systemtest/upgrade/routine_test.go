//go:build upgrade

package upgrade

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// TestRoutineJobs runs one script with the release and with this source, as both the nodes and the commands. Each step
// must report all that it did with the release, and may report more.
func TestRoutineJobs(t *testing.T) {
	const level040, level050 metadata.FeatureLevel = 14, 16
	release, level := buildRelease(t)
	if level < level040 {
		t.Skip("the script uses commands of 0.4.0")
	}
	script, err := os.ReadFile("testdata/routine_jobs.txt")
	must(t, err)
	released, current := newSite(t, release), newSite(t, testcluster.Build(t, "."))
	for _, job := range strings.Split(string(script), "\njob ")[1:] {
		lines := strings.Split(strings.TrimSpace(job), "\n")
		name, brokenIn050 := strings.CutSuffix(lines[0], " (not in 0.5.0)")
		t.Run(name, func(t *testing.T) {
			for _, step := range lines[1:] {
				got := current.step(t, step)
				if brokenIn050 && level == level050 {
					continue
				}
				for _, fact := range released.step(t, step) {
					if !slices.Contains(got, fact) {
						t.Errorf("%s: the release reports %q, and this source only %q", step, fact, got)
					}
				}
			}
		})
	}
}

// site has the script's clusters for one binary.
type site struct {
	binary     string
	clusters   map[string]*testcluster.Cluster
	registries map[string]string // by cluster
	variables  *strings.Replacer
}

func newSite(t *testing.T, binary string) *site {
	s := &site{binary: binary, clusters: map[string]*testcluster.Cluster{}, registries: map[string]string{}}
	for name, size := range map[string]int{"one": 1, "new": 1, "three": 3} {
		s.registries[name] = testcluster.FreeAddress(t)
		c := testcluster.New(t, binary, size, "pawl.trash.retention.ms=86400000", "super.users=User:ANONYMOUS",
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"offsets.retention.minutes=10080") // without it, groups have no expiry time to compare
		c.Nodes[0].Settings = append(c.Nodes[0].Settings, "pawl.registry.listen="+s.registries[name])
		c.Start()
		s.clusters[name] = c
	}
	bulk := strings.Repeat(strings.Repeat("x", 50_000)+"\n", 400) // more than the one fetch that a throttle admits
	s.variables = strings.NewReplacer("$DIR", t.TempDir(), "$ONE", s.clusters["one"].Nodes[0].Addr, "$BULK", bulk,
		`\n`, "\n")
	return s
}

// step runs a line of the script, and returns the facts to compare.
func (s *site) step(t *testing.T, step string) (facts []string) {
	line, pattern, awaits := strings.Cut(s.variables.Replace(step), " ~ ")
	line, input, _ := strings.Cut(line, " < ")
	words := strings.Fields(line)
	c, verb, args := s.clusters[words[0]], words[1], words[2:]
	ctx, cancel := context.WithTimeout(t.Context(), 2*testcluster.Timeout)
	defer cancel()
	switch verb {
	case "restart":
		for _, n := range c.Nodes {
			n.Stop()
			n.Start()
			c.AwaitInSync(metadata.Schemas)
		}
		return nil
	case "send":
		client := c.Client(kgo.AllowAutoTopicCreation())
		defer client.Close()
		must(t, client.ProduceSync(ctx, &kgo.Record{Topic: args[0], Value: []byte("sent")}).FirstErr())
		return nil
	}
	if !slices.Contains(args, "--json=false") {
		args = append(args, "--json")
	}
	attempt := func() error {
		var stderr bytes.Buffer
		cmd := exec.CommandContext(ctx, s.binary, args...)
		cmd.Stdin, cmd.Stderr = strings.NewReader(input+"\n"), &stderr
		cmd.Env = append(cmd.Environ(), "PAWL_BROKERS="+c.Nodes[0].Addr, "PAWL_REGISTRY=http://"+s.registries[words[0]])
		out, err := cmd.Output()
		if (err != nil) != (verb == "fail") || !regexp.MustCompile(pattern).Match(out) {
			return fmt.Errorf("%s, with %s: %v\n%s%s", step, s.binary, err, out, &stderr)
		}
		facts = append(factsOf(out, verb == "state"), fmt.Sprint("exit code ", cmd.ProcessState.ExitCode()))
		return nil
	}
	if awaits {
		testcluster.Await(t, attempt)
	} else {
		must(t, attempt())
	}
	return facts
}

// factsOf lists the JSON fields of an output with their types or values. Any other output is one fact.
func factsOf(output []byte, withValues bool) (facts []string) {
	var visit func(path string, value any)
	visit = func(path string, value any) {
		facts = append(facts, fmt.Sprintf("%s is a %T", path, value))
		switch value := value.(type) {
		case map[string]any:
			for name, field := range value {
				visit(path+"."+name, field)
			}
		case []any:
			visit(path+".length", len(value))
			for i, element := range value {
				if !withValues {
					i = 0
				}
				visit(fmt.Sprintf("%s[%d]", path, i), element)
			}
		default:
			if _, notATime := time.Parse(time.RFC3339, fmt.Sprint(value)); withValues && notATime != nil {
				facts = append(facts, fmt.Sprintf("%s = %v", path, value))
			}
		}
	}
	for decoder := json.NewDecoder(bytes.NewReader(output)); decoder.More(); {
		var value any
		if decoder.Decode(&value) != nil {
			return []string{string(output)}
		}
		visit("", value)
	}
	return facts
}
