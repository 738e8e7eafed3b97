package testcluster

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// Follow runs the shell blocks under a heading of the manual against the cluster, in the directory dir, and returns their
// output. page is relative to docs, and env has further variables as key=value.
func (c *Cluster) Follow(page, heading, dir string, env ...string) string {
	c.t.Helper()
	text, err := os.ReadFile(filepath.Join("../../../../docs", page))
	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var script string
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		script += block[1]
	}
	if script == "" {
		c.t.Fatalf("%s has no commands under %q: %v", page, heading, err)
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir, cmd.WaitDelay = dir, 10*time.Second
	cmd.Env = append(cmd.Environ(), "PATH="+filepath.Dir(c.cliBinary)+":"+os.Getenv("PATH"), "PAWL_BROKERS="+strings.Join(c.Addrs(), ","))
	cmd.Env = append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		c.t.Fatalf("%s, %q: %v\n%s", page, heading, err, out)
	}
	c.t.Logf("%s, %q:\n%s", page, heading, out)
	return string(out)
}
