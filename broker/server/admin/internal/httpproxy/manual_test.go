package httpproxy_test

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// TestManual runs the manual's commands and compares their output.
func TestManual(t *testing.T) {
	manual, err := os.ReadFile("../../../../../docs/applications/http-proxy.md")
	check(t, err)
	c := newCluster(t, 1, nil)
	text := strings.ReplaceAll(string(manual), "http://127.0.0.1:8082", c.url)
	// A command continues on indented lines, and its output is one line of JSON.
	examples := regexp.MustCompile(`(?m)^\$ (.*\n(?: .*\n)*)([\[{].*\n)?`).FindAllStringSubmatch(text, -1)
	if want := strings.Count(text, "\n$ "); len(examples) != want || want == 0 {
		t.Fatalf("found %d of %d commands", len(examples), want)
	}
	for _, example := range examples {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", example[1])
		cmd.Env = append(os.Environ(), "no_proxy=*")
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != example[2] {
			t.Fatalf("%s got %s (%v)\nwant %s", example[1], out, err, example[2])
		}
	}
}
