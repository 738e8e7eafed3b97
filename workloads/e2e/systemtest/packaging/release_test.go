//go:build helm

package packaging

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"
)

var chartCommit = flag.String("chart", "", "test the chart of this `commit`, to see which tests fail with it")

const (
	helmUpgrade = "helm upgrade pawl deploy/helm --reuse-values "
	inPod       = "kubectl exec -qi pawl-0 -- pawl "
	// oneHost fits several clusters on the host of the kubelet, and quick also shortens their updates.
	oneHost = " --set spread.hosts=preferred,spread.zones=preferred,resources.requests.cpu=10m,resources.requests.memory=64Mi "
	quick   = oneHost + "--set readinessDelaySeconds=0 "
	secured = " --set tls.secret=pawl-tls,tls.format=separate,tls.caSecret=pawl-ca,sasl.secret=pawl-admin "
	typo    = ` --set 'config.log\.retention\.hours=3x' `
)

// release is a namespace at the restricted level, for one test's release named pawl.
type release struct {
	shell
	namespace string
}

func newRelease(t *testing.T) release {
	const state = "/run/kubernetes/"
	if os.Getenv("KUBECONFIG") != state+"config" {
		t.Fatal("this test needs a Kubernetes of its own; run make test-kubernetes")
	}
	t.Parallel()
	r := release{namespace: strings.ToLower(strings.TrimPrefix(t.Name(), "TestKubernetes"))}
	token, _, _ := strings.Cut(read(t, state+"tokens"), ",")
	r.shell = newShell(t, r.namespace, "https://10.244.0.1:6443", state+"api.crt", token)
	if *chartCommit != "" {
		r.run(t, "rm -r deploy/helm; tar -xf "+releasedChart(t, *chartCommit)+"; mv pawl deploy/helm")
	}
	r.run(t, fmt.Sprintf("kubectl create namespace %s; kubectl label namespace %[1]s pod-security.kubernetes.io/enforce=restricted", r.namespace))
	t.Cleanup(func() {
		if t.Failed() {
			const describe = `kubectl get pods -n $0; kubectl events -n $0 --types Warning | tail -n 8
				for pod in $(kubectl get pods -n $0 -o name); do kubectl logs -n $0 --tail 4 --prefix $pod || true; done`
			t.Log(run(t, "/", "sh", "-c", describe, r.namespace))
		}
		run(t, "/", "kubectl", "delete", "namespace", r.namespace, "--wait=false")
	})
	return r
}

// example returns a code block of the manual for the release's namespace.
func (r release) example(t *testing.T, text string) string {
	return strings.ReplaceAll(example(t, text), namespace, r.namespace)
}

func (r release) createSecrets(t *testing.T) {
	r.run(t, r.example(t, "openssl")+`printf %s 'a,b;c] $(POD)=d\e' > password;`+r.example(t, "create secret"))
}

func (r release) install(t *testing.T, flags string) {
	t.Helper()
	r.roll(t, "helm install pawl deploy/helm "+flags)
}

// roll runs a script, and waits until all pods are current and ready.
func (r release) roll(t *testing.T, script string) {
	t.Helper()
	r.run(t, script)
	r.run(t, "kubectl rollout status statefulset pawl --timeout 5m")
	replicas := r.run(t, "kubectl get statefulset pawl -o jsonpath={.spec.replicas}")
	r.await(t, `kubectl get pods -l app.kubernetes.io/name=pawl --no-headers | awk '{ print $2, $3 }' | uniq -c`, `\A *`+replicas+` (1/1|2/2) Running\n\z`)
}

// await repeats a script until its output matches a pattern.
func (r release) await(t *testing.T, script, pattern string) {
	t.Helper()
	await(t, func() error {
		out, _ := r.command(t, script).CombinedOutput()
		if !regexp.MustCompile(pattern).Match(out) {
			time.Sleep(2 * time.Second) // kubectl is costly
			return fmt.Errorf("%s does not print %q:\n%s", script, pattern, out)
		}
		return nil
	})
}

// keepsPods returns a function which checks that no node has restarted, and that the pod template is the same.
func (r release) keepsPods(t *testing.T) func() {
	const list = `kubectl get pods -l app.kubernetes.io/name=pawl -o 'jsonpath={.items[*].metadata.uid} {..restartCount} {..deletionTimestamp}'
		kubectl get statefulset pawl -o jsonpath={.status.updateRevision}`
	before := r.run(t, list)
	return func() {
		t.Helper()
		r.await(t, list, "^"+regexp.QuoteMeta(before)+"$")
	}
}

// strand leaves a pod Pending until restore is called.
func (r release) strand(t *testing.T, pod string) (restore func()) {
	label := "kubectl label node host stranded/" + r.run(t, "kubectl get pvc data-"+pod+" -o jsonpath={.spec.volumeName}")
	r.run(t, label+"=true; kubectl delete pod "+pod)
	return func() { r.run(t, label+"-") }
}

// wantFailure returns the output of a script that must fail with a message. Like a user, it also reads what the hooks have logged.
func (r release) wantFailure(t *testing.T, script, message string) string {
	t.Helper()
	logs, _, _ := strings.Cut(r.example(t, "kubectl events"), "\n")
	since := time.Now().UTC().Format(time.RFC3339)
	out, err := r.command(t, script).CombinedOutput()
	logged, _ := r.command(t, logs+" --since-time "+since).CombinedOutput() // fails for a pod that has not started
	text := string(out) + string(logged)
	if err == nil || !strings.Contains(text, message) {
		t.Fatalf("%s: want a failure with %q, got %v:\n%.3000s", script, message, err, text)
	}
	return text
}

// wantRejectedRollback returns the output of a rollback to the first revision, after following its advice about Helm.
func (r release) wantRejectedRollback(t *testing.T, message string) string {
	t.Helper()
	out := r.wantFailure(t, "helm rollback pawl 1", message)
	unlock := strings.TrimSpace(r.example(t, "pending-rollback"))
	wantContains(t, out, unlock)
	r.run(t, unlock)
	return out
}

// advice returns the first group of a pattern in a message.
func advice(t *testing.T, message, pattern string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(message)
	if match == nil {
		t.Fatalf("%q is missing from:\n%s", pattern, message)
	}
	return match[1]
}

// sync returns a script that applies the chart as Argo CD does: rendered offline, and always with the hooks of an upgrade.
func (r release) sync(t *testing.T, flags string) string {
	steps := map[string][]string{}
	for i, document := range strings.Split(r.run(t, helmTemplate+"--skip-tests "+flags), "\n---\n") {
		var object struct {
			Kind     string
			Metadata struct {
				Name        string
				Annotations map[string]string
			}
		}
		check(t, yaml.Unmarshal([]byte(document), &object))
		file := fmt.Sprintf("object-%d.yaml", i)
		write(t, r.dir+"/"+file, document)
		step := "kubectl apply -f " + file
		if object.Kind == "Job" {
			step = fmt.Sprintf(`kubectl replace --force -f %s
				kubectl wait job/%s --for 'jsonpath={.status.conditions[0].status}=True' --timeout 5m
				kubectl logs job/%[2]s
				kubectl get job/%[2]s -o 'jsonpath={.status.conditions}' | grep -q Success`, file, object.Metadata.Name)
		}
		phase, _, _ := strings.Cut(cmp.Or(object.Metadata.Annotations["helm.sh/hook"], "main"), "-")
		phase += object.Metadata.Annotations["helm.sh/hook-weight"]
		steps[phase] = append(steps[phase], step)
	}
	return strings.Join(slices.Concat(steps["pre0"], steps["pre1"], steps["pre2"], steps["pre3"], steps["main"], steps["post0"]), "\n")
}
