//go:build helm

package packaging

import (
	"os"
	"strings"
	"testing"
)

const forceAdvice = `(--set forceRevision=\d+)`

func TestKubernetesBadInput(t *testing.T) {
	r := newRelease(t)
	r.install(t, quick)
	verify, kept := r.startLedger(t), r.keepsPods(t)
	r.wantFailure(t, helmUpgrade+typo, "log.retention.hours")
	write(t, r.dir+"/keytab.yaml", example(t, "extraVolumes"))
	for flags, cause := range map[string]string{
		`--set 'config.pawl\.remote\.url=file:///a'`:                                            "needs remote.log.storage.system.enable",
		`--set 'config.pawl\.record\.dir=/a'`:                                                   "read-only file system",
		`--set 'config.cluster\.id=MkU3OEVBNTcwNTJENDM2Qg'`:                                     "the cluster id differs",
		`--set-json 'env=[{"name":"A","valueFrom":{"secretKeyRef":{"name":"s3","key":"id"}}}]'`: "Secret s3 or its key id is missing",
		"-f keytab.yaml": "Secret pawl-keytab is missing",
		"--set image=pawl:release-0.8.0,hooks.scale=true": "unknown command",
		"--set voters=1": "set cluster.id",
	} {
		r.wantFailure(t, helmUpgrade+flags, cause)
	}
	for flags, cause := range map[string]string{
		"image=localhost/missing:1":   "Failed to pull image",
		"serviceAccountName=missing":  `serviceaccount "missing" not found`,
		"nodeSelector.pool=missing":   "node affinity/selector",
		"resources.requests.cpu=5000": "Insufficient cpu",
	} {
		r.wantFailure(t, helmUpgrade+"--set hooks.timeoutSeconds=15,"+flags, "pre-upgrade hooks failed")
		r.await(t, r.example(t, "kubectl events"), cause)
	}
	kept()
	r.roll(t, "kubectl delete pod pawl-0")
	verify()
}

func TestKubernetesCorrection(t *testing.T) {
	r := newRelease(t)
	r.install(t, quick)
	verify := r.startLedger(t)
	r.run(t, helmUpgrade+"--no-hooks"+typo)
	r.await(t, "kubectl logs pawl-2", "3x")
	r.run(t, "kubectl delete pod pawl-0")
	r.await(t, "kubectl logs pawl-0", "3x")
	r.roll(t, helmUpgrade+strings.Replace(typo, "3x", "3", 1)+"; kubectl delete pod pawl-0 pawl-2")

	t.Log("An urgent fix passes while the quorum is down, but no node may go.")
	restore0, restore1 := r.strand(t, "pawl-0"), r.strand(t, "pawl-1")
	r.wantFailure(t, helmUpgrade+`--set 'replicas=1,voters=1,hooks.scale=true,config.cluster\.id=a'`, "cannot tell whether")
	r.run(t, helmUpgrade+"--set podLabels.fix=urgent")
	restore0()
	restore1()
	r.roll(t, "")
	verify()
}

func TestKubernetesRollback(t *testing.T) {
	r := newRelease(t)
	r.install(t, quick)
	verify := r.startLedger(t)
	r.roll(t, helmUpgrade+"--set replicas=5")
	r.await(t, inPod+"cluster nodes", `(?m)^4 .* 0 +0 +0$`) // no automation by default
	r.run(t, inPod+"cluster rebalance --wait")
	kept := r.keepsPods(t)
	message := r.wantRejectedRollback(t, "still hold partitions")
	r.wantFailure(t, helmUpgrade+"--set replicas=3", "pawl cluster drain 3")
	r.wantFailure(t, helmUpgrade+"--set 'replicas=3,drained={3,4}'", "still hold partitions")
	kept()
	r.run(t, inPod+advice(t, message, `first run pawl ([a-z 0-9]+)`))
	r.roll(t, "helm rollback pawl 1")
	for _, id := range []string{"3", "4"} {
		r.await(t, inPod+advice(t, message, `pawl ([a-z ]+)for each`)+id, "unregistered node "+id)
	}
	r.await(t, inPod+"cluster health", "healthy: 3 nodes")

	t.Log("A pod that is down holds up an update, unless that is forced.")
	restore := r.strand(t, "pawl-0")
	r.run(t, helmUpgrade+"--set hooks.timeoutSeconds=200")
	const update, rejection = helmUpgrade + "--set podLabels.a=b ", "while pawl-0 is not ready"
	r.run(t, update+"--dry-run=server --set updateStrategy=OnDelete")
	r.run(t, update+advice(t, r.wantFailure(t, update, rejection), forceAdvice))
	restore()
	r.roll(t, "")
	restore = r.strand(t, "pawl-0")
	r.wantFailure(t, helmUpgrade+"--set podLabels.a=c", rejection) // the advice applied only once
	r.wantRejectedRollback(t, rejection)
	r.run(t, "helm rollback pawl 1 --no-hooks")
	restore()
	r.roll(t, "")
	verify()
}

// Kubernetes rejects a rollback to other volume claims. Helm then reuses the values of that rollback.
func TestKubernetesFailedRollback(t *testing.T) {
	r := newRelease(t)
	const single, retention = quick + "--set replicas=1,voters=1", ` --set 'config.log\.retention\.hours'=`
	const change, rejection = helmUpgrade + "--set podLabels.a=b", "a rollback has failed"
	wantRetention := func(hours string) {
		t.Helper()
		const query = `kubectl get statefulset pawl -o 'jsonpath={..env[?(@.name=="PAWL_LOG_RETENTION_HOURS")].value}'`
		if got := r.run(t, query); got != hours {
			t.Fatalf("the retention is %s hours, want %s", got, hours)
		}
	}
	r.roll(t, "helm install pawl "+releasedChart(t, release080)+single+retention+"1")
	r.roll(t, helmUpgrade+"--set hooks.growVolumes=true,storage.size=11Gi"+retention+"168")
	kept := r.keepsPods(t)

	t.Log("The second attempt supersedes the first, which is no revision to return to.")
	for range 2 {
		r.wantFailure(t, "helm rollback pawl 1", "Forbidden")
	}
	message := r.wantFailure(t, change+",storage.size=11Gi", rejection)
	r.wantFailure(t, "helm upgrade pawl deploy/helm", rejection)
	r.run(t, "kubectl delete statefulset pawl --cascade=orphan")
	r.wantFailure(t, change, rejection)
	undo := advice(t, message, "successful revision: (.*)")
	if strings.HasPrefix(r.run(t, "helm version --short"), "v3.") {
		r.wantFailure(t, undo, `no ConfigMap with the name "pawl-release" found`)
	}
	r.roll(t, undo)
	kept()
	r.roll(t, change+",hooks.growVolumes=false")
	wantRetention("168")

	t.Log("Values that change no pod are accepted, and others can be confirmed.")
	r.run(t, "helm get values pawl -o yaml > running.yaml")
	r.wantFailure(t, "helm rollback pawl 1", "Forbidden")
	const given = "helm upgrade pawl deploy/helm -f running.yaml "
	r.run(t, given+"--dry-run=server")
	r.roll(t, given+retention+"200 "+advice(t, r.wantFailure(t, given+retention+"200", rejection), `add (.*=\d+),`))
	wantRetention("200")

	t.Log("A failed rollback is harmless while a revision is deployed.")
	r.wantFailure(t, helmUpgrade+"--set storage.journal.size=8Gi", "Forbidden")
	r.wantFailure(t, "helm rollback pawl 1", "Forbidden")
	r.roll(t, helmUpgrade+"--set podLabels.a=c")
	wantRetention("200")

	t.Log("An upgrade restores the old values.")
	r.roll(t, strings.TrimSpace(r.example(t, "helm get values"))+" --set storage.size=11Gi")
	wantRetention("1")

	t.Log("A rollback may change the claims if it creates the StatefulSet again.")
	const grow = helmUpgrade + "--set storage.size=12Gi"
	r.run(t, advice(t, r.wantFailure(t, grow, "to grow the volumes"), "restart no pod: (.*)")+"\n"+grow)
	r.roll(t, "kubectl delete statefulset pawl --cascade=orphan; helm rollback pawl")
}

// A failed installation also leaves no deployed revision, and Helm need not keep its revisions in Secrets.
func TestKubernetesHelmHistory(t *testing.T) {
	r := newRelease(t)
	r.run(t, `kubectl create role editor --verb '*' --resource configmaps,services,pods,pods/log,statefulsets,jobs,poddisruptionbudgets,networkpolicies
		kubectl create rolebinding editor --role editor --user editor`)
	const asEditor = "export HELM_DRIVER=configmap HELM_KUBEASUSER=editor;"
	r.wantFailure(t, asEditor+"helm install pawl deploy/helm --wait --timeout 1s --set replicas=1,voters=1"+quick+typo, "INSTALLATION FAILED")
	r.roll(t, asEditor+helmUpgrade+strings.Replace(typo, "3x", "3", 1))
	r.run(t, "kubectl delete statefulset pawl --cascade=orphan;"+asEditor+helmUpgrade+"--set storage.size=11Gi")
	r.wantFailure(t, asEditor+"helm rollback pawl 1 --no-hooks", "Forbidden")
	r.wantFailure(t, asEditor+helmUpgrade, "a rollback has failed")
}

func TestKubernetesRendered(t *testing.T) {
	r := newRelease(t)
	r.roll(t, r.sync(t, quick+"--set replicas=4"))
	verify, kept := r.startLedger(t), r.keepsPods(t)
	r.wantFailure(t, r.sync(t, quick), "still hold partitions")
	r.wantFailure(t, r.sync(t, quick+"--set replicas=4"+typo), "log.retention.hours")
	r.createSecrets(t)
	r.wantFailure(t, r.sync(t, quick+"--set replicas=4"+secured), "could not join")
	kept()
	restore := r.strand(t, "pawl-0")
	r.wantFailure(t, r.sync(t, quick+"--set replicas=4,podLabels.a=b"), "while pawl-0 is not ready")
	restore()
	r.roll(t, "")
	r.roll(t, r.sync(t, quick+"--set hooks.scale=true,hooks.growVolumes=true,storage.size=11Gi"))
	r.await(t, inPod+"cluster nodes | wc -l", "^4")
	r.await(t, claimSizes, "^11Gi 11Gi 11Gi")

	t.Log("kubectl apply accepts the Jobs with any values.")
	for _, seconds := range []string{"100", "101"} {
		r.run(t, helmTemplate+quick+"--set storage.size=11Gi,hooks.timeoutSeconds="+seconds+" | kubectl apply -f -")
	}
	verify()
}

// The Secrets belong to the application, so they appear only after the first hooks.
func TestKubernetesFirstSync(t *testing.T) {
	r := newRelease(t)
	r.createSecrets(t)
	r.run(t, `for secret in $(kubectl get secrets -o name); do
		kubectl get $secret -o yaml | grep -vE 'uid:|resourceVersion:' > deploy/helm/templates/${secret#*/}.yaml; kubectl delete $secret; done`)
	r.roll(t, r.sync(t, quick+secured+"--set hooks.scale=true,hooks.growVolumes=true"))
	r.startLedger(t)()
}

func TestKubernetesStalePassword(t *testing.T) {
	r := newRelease(t)
	r.createSecrets(t)
	r.install(t, quick+secured+"--set replicas=1,voters=1")
	r.run(t, "echo other | "+inPod+"user update admin")
	upgrade := r.command(t, "exec "+helmUpgrade+"--set hooks.scale=true,podLabels.fix=urgent")
	check(t, upgrade.Start())
	r.await(t, "kubectl logs -l pawl/job-of=pawl", "waiting: .* Secret pawl-admin")
	r.await(t, "kubectl get pods -l fix=urgent", "pawl-0")
	check(t, upgrade.Process.Kill())
	upgrade.Wait() // reports the signal
	r.run(t, "helm uninstall pawl;"+r.example(t, "delete jobs"))
	r.await(t, "kubectl get jobs,pods", "No resources")
}

func TestKubernetesSidecar(t *testing.T) {
	r := newRelease(t)
	r.run(t, "kubectl create -f "+testdata+"injector.yaml")
	r.await(t, "kubectl run probe --image pawl:local --dry-run=server --overrides '"+
		`{"spec": {"securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}}, "containers": [{"name": "a", "image": "a",
		"securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}}}]}}' -o yaml`, "name: proxy")
	r.install(t, quick+"--set replicas=1,voters=1")
	r.await(t, "kubectl get pod pawl-0", "2/2")
	kept := r.keepsPods(t)
	// Tools that upgrade only if something differs, such as Helmfile, also compare the hooks.
	r.run(t, "helm get hooks pawl > hooks.yaml;"+helmUpgrade+"; helm get hooks pawl | diff hooks.yaml -")
	const inject = helmUpgrade + `--set-string 'hooks.podLabels.sidecar\.istio\.io/inject=true' `
	r.run(t, inject+"--set hooks.podLabels.native=yes")
	r.wantFailure(t, inject+"--set hooks.podLabels.native=no,hooks.timeoutSeconds=15", "pre-upgrade hooks failed")
	r.run(t, inject+"--set hooks.podLabels.native=no,hooks.enabled=false")
	kept()
}

func TestKubernetesOtherCA(t *testing.T) {
	r := newRelease(t)
	r.createSecrets(t)
	r.install(t, quick+secured)
	r.run(t, "mkdir new; cd new\n"+r.example(t, "openssl")+strings.ReplaceAll(r.example(t, "create secret"), "pawl-", "new-"))
	r.wantFailure(t, helmUpgrade+"--set tls.secret=new-tls,tls.caSecret=new-ca", "must first trust a new CA")
	r.wantFailure(t, helmUpgrade+"--set tls.secret=missing", "Secret missing")

	r.run(t, "cat new/ca.crt >> ca.crt; kubectl create secret generic both --from-file ca.crt")
	verify := r.startLedger(t)
	for _, step := range []string{"caSecret=both", "secret=new-tls", "caSecret=new-ca"} {
		r.roll(t, helmUpgrade+"--set tls."+step)
	}
	verify()
	wantContains(t, r.wantFailure(t, helmUpgrade+secured, "could not join"), "the last revision in helm history plus 1")
	r.run(t, helmUpgrade+secured+"--set forceRevision=$(helm history pawl | awk 'END { print $1 + 1 }')")
}

func TestKubernetesExternalPort(t *testing.T) {
	r := newRelease(t)
	r.install(t, quick+"--set external.domain=ports.example.com,external.allowAnonymous=true")
	pawl := os.Getenv("PAWL")
	r.await(t, pawl+" cluster nodes --brokers pawl-0.ports.example.com:9094", "pawl-2.ports.example.com:9094")
	produce(t, pawl, "pawl-0.ports.example.com:9094")
	const change, rejection = helmUpgrade + "--set external.firstNodePort=30010 ", "the external port changes"
	r.roll(t, change+advice(t, r.wantFailure(t, change, rejection), forceAdvice))
	consume(t, pawl, "pawl-0.ports.example.com:30010")
	r.wantRejectedRollback(t, rejection)
}
