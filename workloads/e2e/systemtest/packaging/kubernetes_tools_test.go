//go:build helm

package packaging

// These tests run the chart with other deployment tools, name servers and registries than the rest.

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

var (
	helm3Path   = flag.String("helm3", "helm3", "path of Helm 3")
	libraryPath = flag.String("helm-library", "helmlibrary", "path of the program in testdata/helmlibrary")
)

const singleNode = quick + "--set replicas=1,voters=1"

func TestKubernetesHelm3(t *testing.T) { testHelm(t, *helm3Path) }

func TestKubernetesHelm4(t *testing.T) { testHelm(t, *helmPath) }

func testHelm(t *testing.T, helm string) {
	r := newRelease(t)
	upgrade := helm + " upgrade pawl deploy/helm --reuse-values "
	runTest := func() {
		r.await(t, inPod+"cluster nodes --brokers pawl-0.pawl-nodes:9092", `(?m)^0 `) // DNS may still have a replaced pod's address
		wantContains(t, r.run(t, helm+" test pawl --logs"), "Succeeded", "POD LOGS")
	}
	r.roll(t, helm+" install pawl deploy/helm"+singleNode)
	runTest()
	verify := r.startLedger(t)
	r.wantFailure(t, upgrade+typo, "log.retention.hours")
	r.run(t, r.example(t, "delete jobs"))
	r.roll(t, upgrade+"--set podLabels.a=b,hooks.growVolumes=true,storage.size=11Gi,hooks.scale=true")
	runTest()
	runTest()
	r.await(t, "kubectl get jobs,pods -l pawl/job-of=pawl -o name", `\Apod/pawl-test-\w+\n\z`)
	r.roll(t, upgrade+"--set replicas=2")
	r.roll(t, upgrade+"--set replicas=1")
	r.roll(t, helm+" rollback pawl")
	verify()

	r.strand(t, "pawl-0")
	r.wantFailure(t, helm+" test pawl", "Failed")
}

func TestKubernetesHelmLibrary(t *testing.T) {
	r := newRelease(t)
	upgrade := *libraryPath + " deploy/helm "
	r.install(t, singleNode)
	verify := r.startLedger(t)
	r.roll(t, upgrade+"podLabels.a=b")
	r.wantFailure(t, upgrade+`'config.log\.retention\.hours=3x'`, "log.retention.hours")
	r.await(t, "kubectl describe pods -l pawl/job-of=pawl", "Message: .*log.retention.hours")
	r.roll(t, upgrade+"hooks.growVolumes=true storage.size=11Gi hooks.scale=true replicas=2")
	r.await(t, claimSizes, "^11Gi 11Gi$")
	r.await(t, "helm history pawl | tail -n 1", "deployed")
	verify()
}

func TestKubernetesDNS(t *testing.T) {
	r := newRelease(t)
	const silentServer = "10.244.255.53"
	r.run(t, "ip address add "+silentServer+" dev pods; iptables --insert INPUT --destination "+silentServer+" --jump DROP")
	r.run(t, "kubectl create -f "+testdata+"resolvers.yaml")
	r.await(t, "kubectl run probe -n default --image pawl:local --labels dns=dropped --dry-run=server -o yaml", silentServer)
	r.install(t, singleNode)
	verify := r.startLedger(t)

	t.Log("A wildcard record neither counts as a pod nor hides one.")
	const wildcard = "--set hooks.podLabels.dns=wildcard "
	r.roll(t, helmUpgrade+wildcard+"--set podLabels.a=b")
	r.roll(t, "kubectl scale statefulset pawl --replicas 2")
	r.await(t, inPod+"cluster nodes", `(?m)^1 `)
	r.run(t, inPod+"cluster rebalance --wait")
	r.wantFailure(t, helmUpgrade+"--set drained={1}", "still hold partitions")

	t.Log("Without DNS an upgrade passes, but removes no node that may hold partitions.")
	const dropped = helmUpgrade + "--set hooks.podLabels.dns=dropped "
	r.wantFailure(t, dropped, "removes node 1")
	r.wantFailure(t, dropped+"--set hooks.scale=true", "a NetworkPolicy must allow it")
	r.roll(t, dropped+"--set replicas=2,podLabels.a=c")
	r.wantFailure(t, dropped+"--set 'replicas=1,drained={1}'", "cannot tell whether")
	r.wantFailure(t, "helm test pawl --timeout 3m", "Phase:          Failed")
	verify()
}

// servePrivateImage returns a name for pawl:local that only the user and password "login" can pull. The host has the layers.
func (r release) servePrivateImage(t *testing.T) (registry, image string) {
	const ctr = "ctr --namespace k8s.io "
	manifest := r.run(t, ctr+"content get $("+ctr+`images list | awk '$1 ~ /pawl:local/ { print $3 }')`)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if _, password, _ := req.BasicAuth(); password != "login" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.Header().Set("Content-Type", "application/vnd.docker.distribution.manifest.v2+json")
		w.Header().Set("Content-Length", fmt.Sprint(len(manifest)))
		w.Header().Set("Docker-Content-Digest", fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(manifest))))
		fmt.Fprint(w, manifest)
	}))
	t.Cleanup(server.Close)
	registry = strings.TrimPrefix(server.URL, "http://")
	return registry, registry + "/pawl:latest"
}

func TestKubernetesPrivateImage(t *testing.T) {
	r := newRelease(t)
	registry, image := r.servePrivateImage(t)
	const attach = ` -p '{"imagePullSecrets": [{"name": "login"}]}'`
	r.run(t, "kubectl create secret docker-registry login --docker-username login --docker-password login --docker-server "+registry)
	r.await(t, "kubectl patch serviceaccount default"+attach, "patched")
	r.install(t, singleNode+",hooks.timeoutSeconds=60,image="+image)
	r.roll(t, helmUpgrade+"--set hooks.growVolumes=true,storage.size=11Gi")
	r.await(t, claimSizes, "^11Gi$")

	r.run(t, "kubectl create serviceaccount nodes; kubectl patch serviceaccount nodes"+attach)
	r.run(t, `kubectl patch serviceaccount default -p '{"imagePullSecrets": null}'`)
	r.roll(t, helmUpgrade+"--set serviceAccountName=nodes")
	r.shell.wantFailure(t, "kubectl auth can-i get statefulset/pawl --as system:serviceaccount:"+r.namespace+":nodes", "no")

	t.Log("A tool that renders offline cannot see the service account, and needs the value.")
	r.run(t, r.sync(t, singleNode+",storage.size=11Gi,hooks.growVolumes=true,serviceAccountName=nodes,imagePullSecrets[0].name=login,image="+image))
}
