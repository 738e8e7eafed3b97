//go:build containers && linux

package containers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// findings returns the cluster's problems and notices, from which all alerts follow. It leaves out loop-stalling, which
// measures the speed of the machine.
func (r *healthyRun) findings() ([]health.Problem, error) {
	var report struct{ Problems, Notices []health.Problem }
	out, err := r.Run("cluster", "health", "--json")
	if json.NewDecoder(strings.NewReader(out)).Decode(&report) != nil {
		return nil, fmt.Errorf("pawl cluster health printed %q: %v", out, err)
	}
	return slices.DeleteFunc(append(report.Problems, report.Notices...), func(p health.Problem) bool { return p.Kind == "loop-stalling" }), nil
}

// noFindings is a condition to await.
func (r *healthyRun) noFindings() error {
	found, err := r.findings()
	for _, p := range found {
		err = errors.Join(err, fmt.Errorf("health reports %s: %s", p.Kind, p.Text))
	}
	return err
}

// monitor does what probes, Prometheus and a lag exporter do, until ctx ends. Any finding fails the test except
// consumer-lag, since a member that has yet to fetch does lag. The test requires that one to end.
func (r *healthyRun) monitor(ctx context.Context) {
	admin := kadm.NewClient(r.Client())
	for ; ctx.Err() == nil; time.Sleep(2 * time.Second) {
		found, err := r.findings()
		r.check("health", err)
		for _, p := range found {
			if p.Kind != "consumer-lag" {
				r.fail("health reports %s: %s: %s", p.Kind, p.Text, p.Cause)
			}
		}
		_, err = admin.ListTopicsWithInternal(r.t.Context())
		r.check("listing", err)
		_, err = admin.Lag(r.t.Context(), "console", "tail")
		r.check("lag", err)
		for _, node := range r.containers {
			for _, path := range []string{"/live", "/ready", "/metrics"} {
				_, err := r.get(node, path)
				r.check("probe", err)
			}
			socket, err := net.Dial("tcp", node.addr())
			r.check("port check", err)
			if err == nil {
				socket.Close()
			}
		}
	}
}

func (r *healthyRun) get(node *container, path string) (string, error) {
	scheme := "http://"
	if r.tls != nil {
		scheme = "https://admin:secret@"
	}
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: r.tls, DisableKeepAlives: true}}
	resp, err := client.Get(scheme + node.ip + ":9644" + path)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s of %s: %s: %s", path, node.name, resp.Status, body)
	}
	return string(body), err
}

var (
	remedyMetric = regexp.MustCompile(`(?m)^(pawl_(connections_(closed|rejected)|client_waits|throttled_responses)|\w+_failed_authentication)_total.*`)
	warningLine  = regexp.MustCompile(`(?m)^.*\b(WARN|ERROR)\b.*`)
	// speedWarning matches the warnings that measure the speed of the machine.
	speedWarning = regexp.MustCompile(`slow step of the event loop|lease expired: .* fenced=false`)
)

// remedies returns the lines of the nodes' metrics that count closes and waits, and the warnings in their logs.
func (r *healthyRun) remedies() (lines []string) {
	for _, node := range r.containers {
		metrics, err := r.get(node, "/metrics")
		must(r.t, err)
		for _, name := range []string{"pawl_connections_closed_total", "pawl_client_waits_total"} {
			if !strings.Contains(metrics, name) {
				r.fail("the nodes lack the metric %s", name)
			}
		}
		for _, line := range slices.Concat(remedyMetric.FindAllString(metrics, -1), warningLine.FindAllString(node.log(), -1)) {
			if !strings.HasSuffix(line, "} 0") && !speedWarning.MatchString(line) {
				lines = append(lines, node.name+": "+line)
			}
		}
	}
	return lines
}
