package packaging

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	"sigs.k8s.io/yaml"
)

const (
	namespace    = "streaming"
	manifestPath = "deploy/statefulset.yaml"
	indexLabel   = "apps.kubernetes.io/pod-index"
)

// manifest holds the objects of one cluster, except those for monitoring.
type manifest struct {
	services map[string]core.Service // by name
	budget   policy.PodDisruptionBudget
	set      apps.StatefulSet
}

func parseManifest(t *testing.T, text string) manifest {
	m := manifest{services: map[string]core.Service{}}
	for document := range strings.SplitSeq(text, "\n---\n") {
		var header struct{ Kind string }
		check(t, yaml.Unmarshal([]byte(document), &header))
		switch header.Kind {
		case "Service":
			var service core.Service
			check(t, yaml.UnmarshalStrict([]byte(document), &service))
			m.services[service.Name] = service
		case "PodDisruptionBudget":
			check(t, yaml.UnmarshalStrict([]byte(document), &m.budget))
		case "StatefulSet":
			check(t, yaml.UnmarshalStrict([]byte(document), &m.set))
		}
	}
	return m
}

func loadManifest(t *testing.T) manifest {
	return parseManifest(t, read(t, repository+"/"+manifestPath))
}

// pod returns the pod that the StatefulSet controller would create.
func (m manifest) pod(index int) core.Pod {
	template := m.set.Spec.Template.DeepCopy()
	pod := core.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	pod.Name, pod.Namespace = fmt.Sprintf("%s-%d", m.set.Name, index), namespace
	pod.Labels[indexLabel] = fmt.Sprint(index)
	return pod
}

// Readiness is the only pause that every supported Kubernetes applies to a Parallel
// StatefulSet, and the only one that a PodDisruptionBudget counts.
func TestRestartedPodHasTimeToCatchUp(t *testing.T) {
	probe := loadManifest(t).set.Spec.Template.Spec.Containers[0].ReadinessProbe
	if pause := (max(probe.SuccessThreshold, 1) - 1) * probe.PeriodSeconds; pause < 30 {
		t.Errorf("a pod is ready %d s after its node, want 30 s", pause)
	}
	if probe.HTTPGet.Path != "/ready?in-sync" {
		t.Errorf("with the probe %s, a pod is ready while it is out of sync", probe.HTTPGet.Path)
	}
}

func testStatefulSet(t *testing.T, img image) {
	m := loadManifest(t)
	bootstrap, headless, budget, set := m.services["pawl"], m.services["pawl-nodes"], m.budget, m.set
	for _, selector := range []map[string]string{bootstrap.Spec.Selector, headless.Spec.Selector, budget.Spec.Selector.MatchLabels, set.Spec.Selector.MatchLabels} {
		if !maps.Equal(selector, set.Spec.Template.Labels) {
			t.Errorf("selector %v does not match the pods", selector)
		}
	}
	if set.Spec.ServiceName != headless.Name || !headless.Spec.PublishNotReadyAddresses || set.Spec.PodManagementPolicy != apps.ParallelPodManagement {
		t.Error("the pods must start together and resolve each other before they are ready")
	}
	spec := set.Spec.Template.Spec.Containers[0]
	if len(spec.Command)+len(spec.Args) > 0 {
		t.Fatal("the pods do not run the Dockerfile's command")
	}

	var pods []*container
	var network []string
	for index := range *set.Spec.Replicas + 1 { // one more, as after kubectl scale
		pod, name := newContainer(t, img, spec.VolumeMounts[0].MountPath), fmt.Sprintf("%s-%d", set.Name, index)
		pod.env = append(serviceVariables(bootstrap, pod.ip), expand(m.pod(int(index)), nil)...)
		pods, network = append(pods, pod), append(network, fmt.Sprintf("%s.%s.%s.svc", name, headless.Name, namespace), pod.ip)
	}
	for _, batch := range [][]*container{pods[:*set.Spec.Replicas], pods[*set.Spec.Replicas:]} {
		for _, pod := range batch {
			pod.start(t, network)
		}
		for _, pod := range batch {
			for _, probe := range []*core.Probe{spec.LivenessProbe, spec.ReadinessProbe} {
				awaitOK(t, pod.ip+":"+probe.HTTPGet.Port.String()+probe.HTTPGet.Path)
			}
		}
	}
	testRollingRestart(t, pods, network)
}

// expand resolves references and $(NAME) in a pod's environment as the kubelet does. secrets is keyed by NAME/KEY.
func expand(pod core.Pod, secrets map[string]string) (env []string) {
	fields := map[string]string{"metadata.name": pod.Name, "metadata.namespace": pod.Namespace}
	for label, value := range pod.Labels {
		fields["metadata.labels['"+label+"']"] = value
	}
	earlier := []string{"$$", "$"}
	for _, v := range pod.Spec.Containers[0].Env {
		var value string
		switch from := v.ValueFrom; {
		case from == nil:
			value = strings.NewReplacer(earlier...).Replace(v.Value)
		case from.SecretKeyRef != nil:
			value = secrets[from.SecretKeyRef.Name+"/"+from.SecretKeyRef.Key]
		default:
			value = fields[from.FieldRef.FieldPath]
		}
		env, earlier = append(env, v.Name+"="+value), append(earlier, "$("+v.Name+")", value)
	}
	return env
}

// serviceVariables returns what the kubelet injects for a Service with one port.
func serviceVariables(service core.Service, ip string) []string {
	port := service.Spec.Ports[0]
	return strings.Fields(fmt.Sprintf(`%[1]s_SERVICE_HOST=%[2]s %[1]s_SERVICE_PORT=%[3]d %[1]s_SERVICE_PORT_%[4]s=%[3]d
		%[1]s_PORT=tcp://%[2]s:%[3]d %[1]s_PORT_%[3]d_TCP=tcp://%[2]s:%[3]d
		%[1]s_PORT_%[3]d_TCP_PROTO=tcp %[1]s_PORT_%[3]d_TCP_PORT=%[3]d %[1]s_PORT_%[3]d_TCP_ADDR=%[2]s`,
		strings.ToUpper(service.Name), ip, port.Port, strings.ToUpper(port.Name)))
}
