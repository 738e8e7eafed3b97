//go:build helm

package packaging

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

const helmUpgrade = "helm upgrade pawl deploy/helm --reuse-values "

// Each step continues with the cluster that the one before has left.
func TestKubernetes(t *testing.T) {
	k := startControlPlane(t)
	createNamespace, install, _ := strings.Cut(example(t, "create namespace"), "\n")
	k.run(t, createNamespace+"; kubectl label namespace streaming pod-security.kubernetes.io/enforce=restricted")
	installMonitoringTypes(t, k)

	t.Log("The released manifest on one host is updated, and taken over by Helm.")
	k.addHost(t, "a1", "a")
	write(t, k.dir+"/released.yaml", releasedManifest(t))
	k.run(t, "kubectl apply -f released.yaml")
	k.awaitRollout(t)
	const listClaims = "kubectl get pvc data-pawl-0 data-pawl-1 data-pawl-2 -o jsonpath={..uid}{..deletionTimestamp}"
	claims := k.run(t, listClaims)
	for _, update := range []string{"kubectl apply -f " + manifestPath, example(t, "--take-ownership")} {
		k.run(t, update)
		// A merge must keep each variable after those that it refers to.
		wantContains(t, strings.Join(expand(k.awaitRollout(t)[1], nil), "\n"), "PLAINTEXT://pawl-1.pawl-nodes.streaming.svc:9092")
	}
	wantContains(t, k.run(t, "kubectl get pod pawl-0 -o yaml"), "image: registry.example.com/pawl:1")
	switchUpdateStrategy(t, k)
	k.stopPods(t, "helm uninstall pawl")

	t.Log("By default each pod needs its own host.")
	k.run(t, strings.Replace(install, "deploy/helm", releasedChart(t), 1))
	k.awaitPending(t, "anti-affinity")
	k.addHost(t, "a2", "a")
	k.addHost(t, "a3", "a")
	k.addHost(t, "b1", "b")
	k.awaitRollout(t)
	testUnreadyPods(t, k)
	switchUpdateStrategy(t, k)

	t.Log("Unsafe upgrades are rejected.")
	k.run(t, helmUpgrade+"--set replicas=4")
	k.wantFailure(t, helmUpgrade+"--set replicas=3", "pawl cluster drain 3")
	k.run(t, helmUpgrade+"--set replicas=3,drained={3}")
	k.wantFailure(t, helmUpgrade+"--set voters=1", "set cluster.id")
	k.run(t, helmUpgrade+`--dry-run=server --set 'voters=1,config.cluster\.id=MkU3OEVBNTcwNTJENDM2Qg'`)
	const secure = helmUpgrade + "-f production.yaml --set storage.size=10Gi"
	_, advice, _ := strings.Cut(k.wantFailure(t, secure, "from PLAINTEXT to SASL_SSL"), "volumes: ")
	k.stopPods(t, advice)
	k.run(t, example(t, "openssl")+example(t, "create secret")+secure)
	k.wantFailure(t, "helm upgrade pawl deploy/helm --set image=pawl:2", "from SASL_SSL to PLAINTEXT")

	t.Log("The voters wait for three zones, which become their racks.")
	k.awaitPending(t, "topology spread")
	k.addHost(t, "c1", "c")
	var env []string
	for _, pod := range k.awaitRollout(t) {
		env = slices.Concat(env, expand(pod, nil))
	}
	wantContains(t, strings.Join(env, "\n"), "PAWL_BROKER_RACK=a\n", "PAWL_BROKER_RACK=b\n", "PAWL_BROKER_RACK=c\n")

	t.Log("Only one pod can be evicted.")
	evict := func(pod string) error {
		_, err := k.request("POST", podsPath+pod+"/eviction", "{apiVersion: policy/v1, kind: Eviction, metadata: {name: "+pod+"}}")
		return err
	}
	await(t, func() error { return evict("pawl-0") })
	if err := evict("pawl-1"); err == nil || !strings.Contains(err.Error(), "disruption budget") {
		t.Errorf("the second eviction returned %v", err)
	}
	k.awaitRollout(t)

	t.Log("The API server accepts the remaining values, and a second release.")
	k.run(t, example(t, "--set-file"))
	wantContains(t, k.run(t, "kubectl get prometheusrule/pawl podmonitor/pawl configmap/pawl-dashboard -o yaml"),
		"PawlNodeDown", "serverName: pawl.streaming.svc", "panels")
	// The load balancers' random node ports could collide with those of the second release.
	k.run(t, helmUpgrade+"--set external.domain=")
	k.run(t, "helm install orders deploy/helm -f "+allValues)

	if got := k.run(t, listClaims); got != claims {
		t.Errorf("the volume claims changed from %s to %s", claims, got)
	}
}

// testUnreadyPods checks which upgrades are rejected while a pod is not ready. It begins with the released chart.
func testUnreadyPods(t *testing.T, k *controlPlane) {
	setReady := func(pod, status string) {
		_, err := k.request("PATCH", podsPath+pod+"/status", `{"status": {"conditions": [{"type": "Ready", "status": "`+status+`"}]}}`)
		check(t, err)
	}
	const rejection = "would stop pod pawl-1 while pawl-0 is not ready"
	setReady("pawl-0", "False")
	_, advice, _ := strings.Cut(k.wantFailure(t, helmUpgrade, rejection), "accept that with ")
	k.run(t, helmUpgrade+advice)
	k.awaitRollout(t)

	setReady("pawl-0", "False")
	k.wantFailure(t, helmUpgrade+"--set image=pawl:2", rejection) // the advice applied only once
	k.run(t, helmUpgrade+"--dry-run=server --set replicas=4")
	k.run(t, helmUpgrade+"--dry-run=server --set image=pawl:2,updateStrategy=OnDelete")
	setReady("pawl-0", "True")

	setReady("pawl-2", "False") // as after an invalid setting
	k.run(t, helmUpgrade+"--set image=pawl:2")
	k.awaitRollout(t)
}

// switchUpdateStrategy goes to OnDelete and back. The API server's defaults for RollingUpdate are invalid with OnDelete.
func switchUpdateStrategy(t *testing.T, k *controlPlane) {
	t.Helper()
	for _, strategy := range []string{"OnDelete", "RollingUpdate"} {
		k.run(t, helmUpgrade+"--set updateStrategy="+strategy)
		wantContains(t, k.run(t, "kubectl get statefulset pawl -o jsonpath={.spec.updateStrategy.type}"), strategy)
	}
}

// installMonitoringTypes adds the Prometheus Operator's definitions of PodMonitor and PrometheusRule.
func installMonitoringTypes(t *testing.T, k *controlPlane) {
	var module struct{ Dir string }
	out := run(t, k.dir, "go", "mod", "download", "-json", "github.com/prometheus-operator/prometheus-operator@v0.92.1")
	check(t, json.Unmarshal([]byte(out), &module))
	prefix := module.Dir + "/example/prometheus-operator-crd/monitoring.coreos.com_"
	k.run(t, "kubectl create -f "+prefix+"podmonitors.yaml -f "+prefix+"prometheusrules.yaml")
}
