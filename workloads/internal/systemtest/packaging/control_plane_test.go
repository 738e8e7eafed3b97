//go:build helm

package packaging

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
)

var kubeBin = flag.String("kube-bin", "", "directory with etcd, kubectl and Kubernetes' servers")

const podsPath = "/api/v1/namespaces/" + namespace + "/pods/"

// controlPlane is etcd with Kubernetes' API server, scheduler and controllers. Its hosts and volumes are only API objects.
type controlPlane struct {
	shell
	url, token string
	client     *http.Client
}

func startControlPlane(t *testing.T) *controlPlane {
	ip := loopbackIP()
	k := &controlPlane{url: "https://" + ip + ":6443", token: rand.Text()}
	k.shell = newShell(t, k.url, "api.crt", k.token)
	write(t, k.dir+"/tokens.csv", k.token+",admin,admin,system:masters\n")
	k.run(t, "openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=api -keyout api.key -out api.crt -addext subjectAltName=IP:"+ip)
	k.client = httpsClient(t, k.dir+"/api.crt", "")

	k.serve(t, fmt.Sprintf(`etcd --listen-client-urls %[1]s:2379 --advertise-client-urls %[1]s:2379
		--listen-peer-urls %[1]s:2380 --initial-advertise-peer-urls %[1]s:2380 --initial-cluster default=%[1]s:2380`, "http://"+ip))
	awaitOK(t, ip+":2379/health")
	k.serve(t, fmt.Sprintf(`kube-apiserver --etcd-servers http://%[1]s:2379 --bind-address %[1]s --advertise-address %[1]s
		--endpoint-reconciler-type none --service-cluster-ip-range 192.0.2.0/24 --tls-cert-file api.crt --tls-private-key-file api.key
		--token-auth-file tokens.csv --authorization-mode RBAC --service-account-issuer https://%[1]s
		--service-account-key-file api.key --service-account-signing-key-file api.key
		--disable-admission-plugins TaintNodesByCondition --feature-gates PodTopologyLabelsAdmission=true`, ip))
	awaitURL(t, k.client, k.url+"/readyz")
	const common = " --kubeconfig kubeconfig --secure-port 0 --leader-elect=false"
	k.serve(t, "kube-scheduler"+common)
	k.serve(t, "kube-controller-manager --controllers statefulset,disruption,garbagecollector,serviceaccount,persistentvolume-binder"+common)
	return k
}

// serve runs a server until the test ends.
func (k *controlPlane) serve(t *testing.T, command string) {
	var log bytes.Buffer
	args := strings.Fields(command)
	cmd := k.command(t, "exec "+strings.Join(args, " "))
	cmd.Stderr = &log
	check(t, cmd.Start())
	t.Cleanup(func() {
		if cmd.Wait(); t.Failed() {
			t.Logf("end of the log of %s:\n%s", args[0], log.Bytes()[max(0, log.Len()-1000):])
		}
	})
}

// request returns the body of a successful response. A body to POST is YAML, and one to PATCH is JSON.
func (k *controlPlane) request(method, path, body string) ([]byte, error) {
	req, err := http.NewRequest(method, k.url+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+k.token)
	req.Header.Set("Content-Type", "application/yaml")
	if method == "PATCH" {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := k.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	out, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= 300 {
		return nil, fmt.Errorf("%s %s: %s", method, path, out)
	}
	return out, err
}

func (k *controlPlane) get(t *testing.T, path string, object any) {
	t.Helper()
	out, err := k.request("GET", path, "")
	check(t, err)
	check(t, json.Unmarshal(out, object))
}

// addHost adds a host, and three volumes that any host can mount.
func (k *controlPlane) addHost(t *testing.T, name, zone string) {
	_, err := k.request("POST", "/api/v1/nodes", fmt.Sprintf(`
metadata: {name: %[1]s, labels: {kubernetes.io/hostname: %[1]s, topology.kubernetes.io/zone: %[2]s}}
status: {capacity: {cpu: 8, memory: 32Gi, pods: 10}}`, name, zone))
	check(t, err)
	for i := range 3 {
		_, err = k.request("POST", "/api/v1/persistentvolumes", fmt.Sprintf(`
metadata: {name: %[1]s-%[2]d}
spec: {capacity: {storage: 1Ti}, accessModes: [ReadWriteOnce], csi: {driver: test, volumeHandle: %[1]s-%[2]d}}`, name, i))
		check(t, err)
	}
}

// syncPods stands in for the kubelets: scheduled pods become ready, and deleted ones disappear. The next call
// repeats a request that failed.
func (k *controlPlane) syncPods(t *testing.T) []core.Pod {
	var pods core.PodList
	k.get(t, podsPath, &pods)
	for _, pod := range pods.Items {
		switch {
		case pod.DeletionTimestamp != nil:
			k.request("DELETE", podsPath+pod.Name, fmt.Sprintf("{gracePeriodSeconds: 0, preconditions: {uid: %q}}", pod.UID))
		case pod.Spec.NodeName != "" && pod.Status.Phase != core.PodRunning:
			k.request("PATCH", podsPath+pod.Name+"/status", `{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}`)
		}
	}
	return pods.Items
}

// awaitRollout returns the pods once all are current and ready.
func (k *controlPlane) awaitRollout(t *testing.T) []core.Pod {
	t.Helper()
	await(t, func() error {
		k.syncPods(t)
		var set apps.StatefulSet
		k.get(t, "/apis/apps/v1/namespaces/"+namespace+"/statefulsets/pawl", &set)
		status, n := set.Status, *set.Spec.Replicas
		if status.ObservedGeneration != set.Generation || status.Replicas != n || status.UpdatedReplicas != n || status.ReadyReplicas != n {
			return fmt.Errorf("the rollout has not finished: %+v", status)
		}
		return nil
	})
	return k.syncPods(t)
}

// awaitPending waits until the scheduler finds no host for some pod, for the given reason.
func (k *controlPlane) awaitPending(t *testing.T, reason string) {
	t.Helper()
	await(t, func() error {
		for _, pod := range k.syncPods(t) {
			for _, condition := range pod.Status.Conditions {
				if strings.Contains(condition.Message, reason) {
					return nil
				}
			}
		}
		return fmt.Errorf("no pod is Pending because of %s", reason)
	})
}

// stopPods runs a command that removes all pods, and may wait for that.
func (k *controlPlane) stopPods(t *testing.T, command string) {
	t.Helper()
	cmd := k.command(t, command)
	check(t, cmd.Start())
	await(t, func() error {
		if pods := k.syncPods(t); len(pods) > 0 {
			return fmt.Errorf("%s left %d pods", command, len(pods))
		}
		return nil
	})
	check(t, cmd.Wait())
}
