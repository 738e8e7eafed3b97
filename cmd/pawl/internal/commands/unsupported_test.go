package commands

import (
	"runtime"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/wsl"
	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
)

func runAsOnWindows(t *testing.T, line string) (code int, output string) {
	wsl.GOOS = "windows"
	defer func() { wsl.GOOS = runtime.GOOS }()
	var out strings.Builder
	app := cli.New(strings.NewReader("hello\n"), &out, &out, func(string) string { return "" })
	code = app.Execute(t.Context(), Root(app), strings.Fields(line)[1:])
	return code, out.String()
}

func TestWindowsNamesWSL(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, line := range append([]string{"pawl backup list --from file:///C:/backups"}, unixCommands...) {
		if code, output := runAsOnWindows(t, line); code != cli.ExitFailure || !strings.Contains(output, "use WSL 2") {
			t.Errorf("%s: exit code %d: %s", line, code, output)
		}
	}
}

func TestWindowsRunsClientCommandsAndHelp(t *testing.T) {
	brokers := " --brokers " + pawltest.Start(t).Addrs()[0]
	for _, line := range []string{"serve --help", "topic create a" + brokers, "produce a" + brokers} {
		if code, output := runAsOnWindows(t, "pawl "+line); code != cli.ExitOK {
			t.Errorf("%s: exit code %d: %s", line, code, output)
		}
	}
}
