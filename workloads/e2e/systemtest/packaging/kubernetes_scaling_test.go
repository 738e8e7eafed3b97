//go:build helm

package packaging

import (
	"fmt"
	"strings"
	"testing"
)

const claimSizes = "kubectl get pvc -o 'jsonpath={.items[*].status.capacity.storage}'"

func TestKubernetesScaling(t *testing.T) {
	r := newRelease(t)
	r.createSecrets(t)
	r.install(t, quick+secured)
	commands := strings.Split(r.example(t, "replicas=5"), "\n")
	add, remove, grow := commands[0], commands[1], commands[2]
	verify, kept := r.startLedger(t), r.keepsPods(t)
	awaitShares := func() {
		r.run(t, inPod+"cluster rebalance --status --wait")
		r.await(t, inPod+"cluster nodes", `(?m)^3 .* [1-9]\d*\n4 .* [1-9]\d*$`)
	}
	r.roll(t, add)
	awaitShares()
	r.roll(t, remove)
	r.await(t, inPod+"cluster nodes | wc -l", "^4")
	r.roll(t, grow)
	r.await(t, claimSizes, "^600Gi 600Gi 600Gi 10Gi")

	t.Log("The nodes return to their old volumes, which grow too.")
	r.roll(t, add)
	awaitShares()
	r.await(t, claimSizes, "^(600Gi ?){5}$")

	t.Log("A drain outlasts Helm's timeout, loses its Job, and is repeated.")
	r.run(t, inPod+"topic create bulk --partitions 5; for i in 0 1 2 3 4; do openssl rand -base64 8000000 | tr -d '\\n' | fold -w 50000 | "+inPod+"produce bulk --partition $i; done")
	r.run(t, inPod+"cluster config --set pawl.rebalance.rate=1024")
	keptFive := r.keepsPods(t)
	r.wantFailure(t, remove+" --timeout 40s", "pawl-drain")
	r.await(t, inPod+"cluster rebalance --status", "in progress")
	r.run(t, "kubectl delete pods -l pawl/job-of=pawl")
	keptFive()
	r.run(t, inPod+"cluster config --delete pawl.rebalance.rate")
	r.roll(t, remove)
	r.await(t, inPod+"cluster nodes | wc -l", "^4")

	t.Log("Growth resumes after its Job has deleted the StatefulSet, and a rollback shrinks nothing.")
	r.roll(t, "kubectl delete statefulset pawl --cascade=orphan;"+helmUpgrade+"--set storage.size=1.5Ti")
	r.roll(t, "helm rollback pawl")
	r.await(t, claimSizes, "^(1536Gi ){3}")
	r.await(t, inPod+"cluster health --json", `"healthy":true`)
	kept()
	verify()
}

func TestKubernetesWithoutRoles(t *testing.T) {
	r := newRelease(t)
	const asEditor = " --kube-as-user editor "
	r.run(t, "kubectl create rolebinding editor --clusterrole edit --user editor")
	r.install(t, quick+asEditor)
	verify, kept := r.startLedger(t), r.keepsPods(t)
	const grow = helmUpgrade + asEditor + "--set storage.size=20Gi"
	steps := advice(t, r.wantFailure(t, grow, "to grow the volumes"), "restart no pod: (.*)")
	r.wantFailure(t, grow+",hooks.growVolumes=true", "forbidden")
	r.roll(t, strings.ReplaceAll(steps, "kubectl", "kubectl --as editor")+"\n"+grow)
	r.await(t, claimSizes, "^20Gi 20Gi 20Gi$")
	r.wantFailure(t, helmUpgrade+"--set storage.size=20G", "cannot shrink")
	r.roll(t, helmUpgrade+asEditor+"--set hooks.scale=true,replicas=4")
	r.roll(t, helmUpgrade+asEditor+"--set replicas=3")
	kept()
	verify()
}

func TestKubernetesMoreVoters(t *testing.T) {
	r := newRelease(t)
	r.run(t, r.example(t, "openssl")+"cat tls.key tls.crt > tls-combined.pem; kubectl create secret generic pawl-tls --from-file tls-combined.pem --from-file ca.crt")
	r.install(t, quick+`--set 'tls.secret=pawl-tls,config.ssl\.client\.auth=required,voters=1,replicas=1'`)
	r.run(t, produceGreeting)
	r.roll(t, helmUpgrade+"--set replicas=3")
	r.run(t, inPod+"cluster voters add 1;"+inPod+"cluster voters add 2")
	r.wantRejectedRollback(t, "removes a voter")
	const threeVoters = helmUpgrade + `--set voters=3 --set 'config.cluster\.id'=`
	r.roll(t, threeVoters+advice(t, r.wantFailure(t, threeVoters, "cluster id differs"), `set cluster.id to ([\w-]+)`))
	r.roll(t, "kubectl delete pvc/data-pawl-1 pod/pawl-1")
	r.await(t, consumeGreeting, "^hello")
}

// The hosts of this test have no kubelet, so its pods are only scheduled.
func TestKubernetesSpreading(t *testing.T) {
	r := newRelease(t)
	addHost := func(name string) {
		r.run(t, fmt.Sprintf(`kubectl create -f - <<END
apiVersion: v1
kind: Node
metadata: {name: %[1]s, labels: {pool: spread, kubernetes.io/hostname: %[1]s, topology.kubernetes.io/zone: %[2]s}}
spec: {taints: [{key: spread, effect: NoSchedule}]}
status: {capacity: {cpu: 8, memory: 32Gi, pods: 10}}
END`, name, name[:1]))
	}
	const install = "helm install pawl deploy/helm --set 'nodeSelector.pool=spread,tolerations[0].key=spread,tolerations[0].operator=Exists' "
	const uninstall, pods = "helm uninstall pawl; kubectl delete pods --all --force", "kubectl get pods -o yaml"
	addHost("a1")
	r.run(t, install)
	r.await(t, pods, "anti-affinity")
	r.run(t, uninstall)
	addHost("a2")
	addHost("b1")
	r.run(t, install+"--set spread.zones=required")
	r.await(t, pods, "topology spread")
	addHost("c1")
	rack := r.run(t, `kubectl get pod pawl-0 -o 'jsonpath={..env[?(@.name=="PAWL_BROKER_RACK")]..fieldPath}'`)
	r.await(t, "kubectl get pods --no-headers -L "+advice(t, rack, `labels\['(.*)'\]`)+" | awk '{ print $6 }' | sort", "^a\nb\nc\n$")
	r.run(t, uninstall+"; kubectl delete nodes -l pool=spread")
}
