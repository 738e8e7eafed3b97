package extension_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/cli"
	"github.com/pawlbroker/pawl/sim/extension"
)

func TestJSONOfAFailureUnderLoadRepeatsIt(t *testing.T) {
	current = behaviour{checker: func(r *extension.Run) extension.CheckerFuncs {
		exchanges := 0
		return extension.CheckerFuncs{Exchange: func(int32, kmsg.Request, kmsg.Response, error) {
			if exchanges++; exchanges > 200 && r.UnderLoad() {
				r.Failf("planted")
			}
		}}
	}}
	var result, replayed bytes.Buffer
	const command = "run --json --size small --nodes 3 --duration 60s --workload appendlog --faults kill --force-faults"
	cli.Main(append(strings.Fields(command), "--set", "clients.load=0 burst=3"), &result, &result)
	bundle := filepath.Join(t.TempDir(), "failed.json")
	if err := os.WriteFile(bundle, result.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	cli.Main([]string{"replay", "--bundle", bundle, "--trace", ""}, &replayed, &replayed)
	if !strings.Contains(replayed.String(), "found: planted") {
		t.Errorf("the replay printed %s\nfor %.400s", &replayed, &result)
	}
}
