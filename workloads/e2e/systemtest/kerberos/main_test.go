//go:build kerberos

package kerberos

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

var (
	binary   = flag.String("pawl", "", "the program to test, instead of a new build")
	isolated = flag.Bool("isolated", false, "set by TestMain for the run in its namespaces")
)

// shortHost is the line of /etc/hosts for a host with a short name.
const shortHost = "127.0.0.2 old1.example.com old1"

// TestMain runs the tests in a network with only loopback and its own host names, if the machine allows that.
func TestMain(m *testing.M) {
	flag.Parse()
	if *isolated {
		os.Exit(m.Run())
	}
	os.Exit(isolate(m))
}

func isolate(m *testing.M) (status int) {
	dir := must(os.MkdirTemp("", "kerberos"))
	defer os.RemoveAll(dir)
	if *binary == "" {
		*binary = filepath.Join(dir, "pawl")
		must(0, testcluster.BuildTo(*binary, "."))
	}
	hosts := filepath.Join(dir, "hosts")
	must(0, os.WriteFile(hosts, fmt.Appendf(nil, "127.0.0.1 localhost %s\n%s\n", must(os.Hostname()), shortHost), 0o644))
	// With 127.0.0.1 as its only address, the C library resolves no names for kcat.
	args := []string{"--mount", "--net", "sh", "-ec",
		`ip link set lo up; ip address add 127.0.0.2 dev lo; mount --bind "$0" /etc/hosts; mount --bind /dev/null /etc/resolv.conf; exec "$@"`, hosts}
	if os.Getuid() != 0 {
		args = slices.Insert(args, 0, "--map-root-user")
	}
	if out, err := exec.Command("unshare", append(args, "true")...).CombinedOutput(); err != nil {
		fmt.Printf("short host names are not tested, for lack of namespaces: %v: %s\n", err, out)
		return m.Run()
	}
	cmd := exec.Command("unshare", slices.Concat(args, os.Args, []string{"-isolated", "-pawl", *binary})...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if cmd.Run() != nil {
		return 1
	}
	return 0
}
