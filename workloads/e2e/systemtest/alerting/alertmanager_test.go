//go:build monitoring

package alerting

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

func startAlertmanager(t *testing.T, addr string) {
	binary, err := exec.LookPath("prometheus-alertmanager") // Debian's name
	if err != nil {
		binary = "alertmanager"
	}
	dir := t.TempDir()
	config := filepath.Join(dir, "config.yml")
	must(t, os.WriteFile(config, []byte("route: {receiver: none}\nreceivers: [{name: none}]\n"), 0o600))
	cmd := exec.CommandContext(t.Context(), binary, "--config.file="+config, "--storage.path="+dir, "--web.listen-address="+addr, "--cluster.listen-address=")
	cmd.Stderr = t.Output()
	must(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })
}

type activeAlert struct {
	Fingerprint         string
	Labels, Annotations map[string]string
}

func awaitActive(t *testing.T, addr, name string, node int32, count int) (alerts []activeAlert) {
	t.Helper()
	testcluster.Await(t, func() error {
		resp, err := http.Get(fmt.Sprintf("http://%s/api/v2/alerts?filter=alertname=%s&filter=node=%d", addr, name, node))
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if err := json.NewDecoder(resp.Body).Decode(&alerts); err != nil || len(alerts) != count {
			return fmt.Errorf("%s of node %d: %+v, %v; want %d", name, node, alerts, err, count)
		}
		return nil
	})
	return alerts
}

func TestAlertmanager(t *testing.T) {
	addr := testcluster.FreeAddress(t)
	c := newCluster(t, testcluster.Build(t, "."), 3, "pawl.alert.alertmanager.urls=http://"+addr)
	c.Start()
	c.MustRun("cluster", "alerts", "rules", "--set", "disk-low.threshold=100")
	c.AwaitOutput("Alertmanager at "+addr, "cluster", "health")
	c.awaitSent("disk-low", 1, "firing") // the webhook does not wait for it

	startAlertmanager(t, addr)
	n := c.notifier()
	before := awaitActive(t, addr, "disk-low", n.ID, 1)[0]
	if before.Labels["severity"] != "warning" || before.Labels["cluster"] == "" || before.Annotations["summary"] == "" || before.Annotations["next_step"] == "" {
		t.Errorf("%+v", before)
	}
	n.Kill()
	awaitActive(t, addr, "node-fenced", n.ID, 1)
	if after := awaitActive(t, addr, "disk-low", n.ID, 1)[0]; after.Fingerprint != before.Fingerprint {
		t.Errorf("the new notifier sent %+v instead of %+v", after, before)
	}
	n.Start()
	awaitActive(t, addr, "node-fenced", n.ID, 0)
	c.MustRun("cluster", "alerts", "rules", "--set", "disk-low.threshold=0")
	awaitActive(t, addr, "disk-low", n.ID, 0)
}
