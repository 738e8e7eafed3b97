package cli

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode"

	"golang.org/x/sys/unix"
)

// onTerminal returns what a command writes to a pseudo-terminal.
func (p pawl) onTerminal(args ...string) string {
	p.t.Helper()
	must := func(err error) {
		if err != nil {
			p.t.Fatal(err)
		}
	}
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	must(err)
	defer screen.Close()
	must(unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(screen.Fd()), unix.TIOCGPTN)
	must(err)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	must(err)
	go func() {
		defer tty.Close()
		app := New(strings.NewReader(""), tty, tty, func(string) string { return "" })
		app.Execute(p.t.Context(), app.Root(), append(args, "--brokers", p.brokers))
	}()
	text, _ := io.ReadAll(screen) // ends with EIO
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}

func TestNamesCannotControlTheTerminal(t *testing.T) {
	p := cluster(t)
	const name = "evil\x1b[2J\u009b\r\nforged"
	p.ok("", "topic", "create", "t", "--partitions", "1")
	p.ok("\x1b[1mbold\n", "produce", "t")
	p.ok("", "consume", "t", "--count", "1", "--group", name)
	p.ok("", "acl", "create", "--principal", name, "--group", name, "--operation", "read")
	p.ok("", "quota", "set", "--client-id", name, "producer_byte_rate=1")
	for _, args := range [][]string{
		{"group", "list"}, {"group", "list", "--json"}, {"group", "describe", name}, {"group", "delete", name, "--dry-run"},
		{"acl", "list"}, {"quota", "list"}, {"group", "describe", name + "2"}, {"topic", "describe", name},
	} {
		text := p.onTerminal(args...)
		if !strings.Contains(text, "evil") || strings.Contains(text, "\nforged") ||
			strings.ContainsFunc(text, func(r rune) bool { return unicode.IsControl(r) && r != '\n' }) {
			t.Errorf("pawl %q prints %q", args, text)
		}
	}
	if got := p.onTerminal("consume", "t", "--count", "1"); got != "\x1b[1mbold\n" {
		t.Errorf("a record is printed as %q", got)
	}
}

func TestATerminalShowsSizesLagAndUnits(t *testing.T) {
	p := cluster(t)
	p.line("topic create t --config retention.ms=259200000")
	old := filepath.Join(t.TempDir(), "old.json")
	if err := os.WriteFile(old, []byte(`{"value":"v","timestamp":1}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := p.onTerminal("produce", "t", "--records", "--file", old); !strings.Contains(got, "retention.ms=3d") {
		t.Errorf("a warning lacks its unit:\n%s", got)
	}
	for line, want := range map[string]string{
		"topic list": "SIZE", "topic describe t": "SIZE", "group list": "LAG", "topic config t": " 3d ",
	} {
		if got := p.onTerminal(strings.Fields(line)...); !strings.Contains(got, want) {
			t.Errorf("pawl %s lacks %q on a terminal:\n%s", line, want, got)
		}
		if got := p.line(line); strings.Contains(got, want) {
			t.Errorf("pawl %s has %q in a pipe:\n%s", line, want, got)
		}
	}
}
