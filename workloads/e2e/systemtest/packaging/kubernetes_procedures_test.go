//go:build helm

package packaging

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	produceGreeting = "echo hello | " + inPod + "produce greetings"
	consumeGreeting = inPod + "consume greetings --count 1"
	nodeLogs        = "kubectl logs -l app.kubernetes.io/name=pawl --tail -1"
	stopCluster     = "kubectl delete statefulset pawl --cascade=foreground;"
)

func TestKubernetesManual(t *testing.T) {
	r := newRelease(t)
	r.createSecrets(t)
	r.run(t, "kubectl create -f "+repository+"/bin/prometheus-types; kubectl wait crd --all --for condition=Established")
	r.run(t, "kubectl create secret generic pawl-keytab --from-literal keytab=mounted")
	write(t, r.dir+"/keytab.yaml", example(t, "extraVolumes"))
	_, install, _ := strings.Cut(strings.TrimSpace(r.example(t, "create namespace")), "\n")
	r.roll(t, install+quick+"-f production.yaml -f keytab.yaml --set registry.enabled=true")
	output := r.run(t, r.example(t, "helm test"))
	wantContains(t, output, "Succeeded")
	verify := r.startLedger(t, kgo.SeedBrokers("pawl-0.kafka.example.com:9094"))
	r.run(t, inPod+"schema list;"+inPod+"serve --config /etc/pawl/server.properties --check")
	r.await(t, inPod+"cluster config --node 0", "259200000")
	r.run(t, inPod+"produce files --file /etc/pawl/keytab/keytab")
	r.await(t, inPod+"consume files --count 1", "^mounted")
	wantContains(t, r.run(t, r.example(t, "kubectl debug")), "meta.properties")

	t.Log("Prometheus may scrape, but may not read records.")
	output += r.run(t, r.example(t, "--set-file"))
	wantContains(t, r.run(t, "kubectl get prometheusrule/pawl podmonitor/pawl configmap/pawl-dashboard -o yaml"), "PawlNodeDown", "serverName: pawl.manual.svc", "panels")
	r.run(t, "echo secret | "+inPod+"user create prometheus;"+inPod+"acl create --principal prometheus --operation describe --cluster")
	config := r.tlsConfig(t)
	config.ServerName = "pawl.manual.svc"
	awaitURL(t, &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: config}}, "https://prometheus:secret@pawl-0.pawl-nodes.manual.svc:9644/metrics")
	r.wantFailure(t, consumeGreeting+" -X sasl.username=prometheus -X sasl.password=secret", "TOPIC_AUTHORIZATION_FAILED")
	r.wantFailure(t, consumeGreeting+` -X 'sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="prometheus" password="secret";'`, "TOPIC_AUTHORIZATION_FAILED")
	r.wantFailure(t, consumeGreeting+" -X sasl.password=wrong", "SASL_AUTHENTICATION_FAILED")
	verify()

	t.Log("A command in a pod reaches a cluster without TLS once it leaves out the pod's settings.")
	r.run(t, "helm install other deploy/helm"+singleNode+"; kubectl rollout status statefulset pawl-other --timeout 5m")
	r.await(t, strings.ReplaceAll(r.example(t, "/dev/null"), "other.example.com", "pawl-other"), "pawl-other-0")
	output += r.run(t, nodeLogs+"; helm get all pawl; kubectl get pods -o yaml")
	if strings.Contains(output, "a,b;c]") {
		t.Error("the password is in a log or a manifest")
	}

	t.Log("The certificate and the password change without a restart.")
	kept := r.keepsPods(t)
	r.run(t, `openssl x509 -x509toreq -copy_extensions copy -in tls.crt -key tls.key |
		openssl x509 -req -copy_extensions copy -CA ca.crt -CAkey ca.key -set_serial 7 -out renewed.crt
		kubectl create secret tls pawl-tls --cert renewed.crt --key tls.key --dry-run=client -o yaml | kubectl replace -f -`)
	r.run(t, r.example(t, "user update"))
	r.await(t, "openssl s_client -connect pawl.manual.svc:9092 | openssl x509 -noout -serial", "serial=07\n")
	r.await(t, consumeGreeting, "^hello")
	kept()

	t.Log("The API server accepts the remaining values.")
	r.run(t, "helm template orders deploy/helm --skip-tests -f "+allValues+" --set external.firstNodePort=30020 | kubectl create --dry-run=server -f -")
}

func TestKubernetesRecovery(t *testing.T) {
	r := newRelease(t)
	r.createSecrets(t)
	r.install(t, quick+secured)
	r.run(t, produceGreeting)
	verify := r.startLedger(t)
	r.run(t, helmUpgrade+"--set hooks.scale=true")
	r.run(t, "kubectl delete pvc/data-pawl-1 pvc/data-pawl-2 pod/pawl-1 pod/pawl-2")
	r.await(t, inPod+"cluster health", "recover quorum")
	r.roll(t, r.example(t, "hold=")+r.example(t, "--yes"))
	r.await(t, consumeGreeting, "^hello")
	verify()
}

func TestKubernetesHTTPServices(t *testing.T) {
	r := newRelease(t)
	r.install(t, quick+"--set replicas=1,voters=1,registry.enabled=true,proxy.enabled=true --set-json "+
		`'podSecurityContext={"runAsUser": 1000680000, "fsGroup": 1000680000, "runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}}'`)
	r.run(t, produceGreeting+";"+helmUpgrade)
	awaitOK(t, "pawl.httpservices:8081/subjects")
	awaitOK(t, "pawl.httpservices.svc:8082/topics/greetings")
}

func TestKubernetesJournalClaim(t *testing.T) {
	r := newRelease(t)
	r.install(t, singleNode)
	verify := r.startLedger(t)
	r.roll(t, stopCluster+helmUpgrade+"--set storage.journal.size=8Gi,storage.journal.className=standard")
	r.await(t, "ls /run/kubernetes/volumes/$(kubectl get pvc journal-pawl-0 -o jsonpath={.spec.volumeName})/root", `\.journal`)
	r.roll(t, helmUpgrade+"--set storage.journal.size=9Gi,hooks.growVolumes=true")
	r.await(t, claimSizes, "^10Gi 9Gi$")
	r.roll(t, helmUpgrade+`--set 'config.pawl\.journal\.dir='`)
	r.roll(t, stopCluster+"kubectl delete pvc journal-pawl-0; helm upgrade pawl deploy/helm"+singleNode)
	verify()
}
