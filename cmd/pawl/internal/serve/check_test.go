package serve

import (
	"net"
	"os"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

func TestCheckUsesNeitherPortsNorDirectories(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	const valid = "the configuration is valid"
	for args, want := range map[string]string{
		"": valid,
		"--data-dir a,b --set cordoned.log.dirs=b --set pawl.journal.dir=j --record r":    valid,
		"--controllers 1@127.0.0.1:1,2@127.0.0.1:2":                                       valid,
		"--peer-listen 127.0.0.1:1 --set controller.quorum.bootstrap.servers=127.0.0.1:2": valid,

		"--set log.retention.hours=3x":                                       "log.retention.hours",
		"--set cordoned.log.dirs=/elsewhere":                                 "/elsewhere",
		"--set replica.fetch.wait.max.ms=900000":                             "replica.lag.time.max.ms",
		"--set pawl.bootstrap.scram.users=admin":                             "pawl.bootstrap.scram.users",
		"--set pawl.remote.url=file:///a":                                    "remote.log.storage.system.enable",
		"--set pawl.http.auth=required":                                      "needs a SASL listener",
		"--set pawl.http.tls=true":                                           "ssl.",
		"--data-dir a --set pawl.journal.dir=a/j":                            "inside the data directory",
		"--listen SSL://127.0.0.1:1 --set ssl.keystore.location=missing.pem": "missing.pem",
	} {
		t.Chdir(t.TempDir())
		var out, log strings.Builder
		a := cli.New(strings.NewReader(""), &out, &log, func(string) string { return "" })
		root := a.Root()
		root.AddCommand(Command(a))
		code := a.Execute(t.Context(), root, strings.Fields("serve --check --listen "+taken.Addr().String()+" "+args))
		wantCode, text := cli.ExitUsage, log.String()
		if want == valid {
			wantCode, text = cli.ExitOK, out.String()
		}
		if code != wantCode || !strings.Contains(text, want) {
			t.Errorf("%s: exit %d with %q and %q, want %d with %q", args, code, &out, &log, wantCode, want)
		}
		if files, _ := os.ReadDir("."); len(files) > 0 {
			t.Errorf("%s: the check created %v", args, files)
		}
	}
}
