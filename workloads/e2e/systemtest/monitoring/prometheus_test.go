//go:build monitoring

package monitoring

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

type object = map[string]any

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// docsPath returns the absolute path of a file under docs.
func docsPath(t *testing.T, name string) string {
	path, err := filepath.Abs(filepath.Join("../../../../docs", name))
	must(t, err)
	return path
}

func readFile(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// writeYAML writes JSON, which is a subset, and returns the path.
func writeYAML(t *testing.T, content object) string {
	text, err := json.Marshal(content)
	must(t, err)
	path := filepath.Join(t.TempDir(), "config.yml")
	must(t, os.WriteFile(path, text, 0o600))
	return path
}

func get(address string) ([]byte, error) {
	resp, err := (&http.Client{Timeout: testcluster.Timeout}).Get(address)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return io.ReadAll(resp.Body)
}

// prometheus is a server that scrapes a cluster and evaluates the shipped rules.
type prometheus struct{ addr string }

func startPrometheus(t *testing.T, c *testcluster.Cluster) prometheus {
	var targets []string
	for _, n := range c.Nodes {
		targets = append(targets, n.HTTP)
	}
	config := writeYAML(t, object{
		"global":         object{"scrape_interval": "1s", "evaluation_interval": "1s"},
		"rule_files":     []string{docsPath(t, "monitoring/rules.yml")},
		"scrape_configs": []object{{"job_name": "pawl", "static_configs": []object{{"targets": targets}}}},
	})
	p := prometheus{testcluster.FreeAddress(t)}
	cmd := exec.CommandContext(t.Context(), "prometheus", "--config.file", config, "--storage.tsdb.path", t.TempDir(),
		"--web.listen-address", p.addr, "--log.level", "warn")
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v; install the prometheus package", err)
	}
	t.Cleanup(func() { cmd.Wait() })
	return p
}

// await waits until each query returns a number.
func (p prometheus) await(t *testing.T, queries ...string) {
	t.Helper()
	for _, query := range queries {
		testcluster.Await(t, func() error {
			body, err := get("http://" + p.addr + "/api/v1/query?query=" + url.QueryEscape(query))
			if err != nil {
				return err
			}
			var resp struct {
				ErrorType string
				Data      struct{ Result []struct{ Value [2]any } }
			}
			if json.Unmarshal(body, &resp) == nil && resp.ErrorType == "bad_data" {
				t.Fatalf("%s: %s", query, body)
			}
			for _, series := range resp.Data.Result {
				if series.Value[1] != "NaN" {
					return nil
				}
			}
			return fmt.Errorf("%s has no result: %s", query, strings.TrimSpace(string(body)))
		})
	}
}
