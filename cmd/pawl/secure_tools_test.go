package main

import (
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

func TestKcatOnSecureCluster(t *testing.T) {
	d := develop(t, 1, "--secure")
	d.ok("", "topic", "create", "orders", "--command-config", d.Security.KcatConfig)
	if _, err := exec.LookPath("kcat"); err != nil {
		t.Skip("the file's login works, but kcat is not installed")
	}
	kcat := func(in string, args ...string) string {
		cmd := exec.CommandContext(d.ctx, "kcat", append([]string{"-q", "-F", d.Security.KcatConfig, "-t", "orders"}, args...)...)
		cmd.Stdin = strings.NewReader(in)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("kcat %s: %v\n%s", args, err, out)
		}
		return string(out)
	}
	kcat("hello\n", "-P")
	says(t, "kcat", kcat("", "-C", "-c", "1"), "hello")
}

func TestRecoverQuorumNeedsTheCredentialsOfRunningNodes(t *testing.T) {
	d := develop(t, 3, "--secure")
	d.until(`"voters":[1,2,3]`, "cluster", "info", "--json")
	if err := signalProcess(d.Nodes[0].PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	d.died(1)
	credentials := d.Security.ClientConfig
	d.Security.ClientConfig = ""
	recovery := []string{"recover", "quorum", "--data-dir", d.Nodes[0].DataDir, "--yes"}
	for name, flags := range map[string][]string{
		"plaintext":      nil,
		"no CA":          {"-X", "security.protocol=SSL"},
		"no login":       {"--command-config", credentials, "-X", "security.protocol=SSL"},
		"wrong password": {"--command-config", credentials, "-X", "sasl.username=admin", "-X", "sasl.password=wrong"},
	} {
		says(t, name, d.fails(append(recovery, flags...)...), "running nodes gave no answer", d.Brokers[1], d.Brokers[2], "--command-config")
	}
	says(t, "with credentials", d.fails(append(recovery, "--command-config", credentials, "--timeout", "10s")...), "start this node")

	d.Security.ClientConfig = credentials
	d.again(1)
	d.until("healthy: 3 nodes", "cluster", "health")
}
