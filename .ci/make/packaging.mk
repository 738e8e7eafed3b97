##@ Packages, containers and Kubernetes

test-packaging: ## test the archives and make install (Linux; needs zip and unzip)
	@$(call again,$(GO) -C workloads/e2e/systemtest/packaging test -count=1 -v -timeout 30m)

IN_PODMAN = -count=1 -v -exec "env PAWL=$(abspath $(or $(PAWL),bin/pawl)) $(1) $(CURDIR)/.ci/with-podman"

test-containers-short: tools/podman $(if $(PAWL),,bin/pawl) bin/outages ## the part of test-containers that the nightly run has (PAWL=binary; CONTAINERS holds test flags)
	$(SYSTEM_TEST) $(call IN_PODMAN) -timeout 30m -tags containers ./systemtest/containers -short $(CONTAINERS)

CONTAINER_DATA = workloads/e2e/systemtest/containers/testdata
CONTAINER_TOOLS = bin/outages bin/debian-systemd.tar bin/testcontainers-go bin/testcontainers-java bin/pawl.deb $(COMPOSE)

test-containers: tools/podman $(if $(PAWL),,bin/pawl) $(CONTAINER_TOOLS) ## the images, Compose, Testcontainers and the Debian unit under Podman; needs Debian and root (PAWL=binary; CONTAINERS holds test flags)
	$(GO) mod download
	$(SYSTEM_TEST) $(call IN_PODMAN,DEBIAN_ROOT=$(CURDIR)/bin/debian-systemd.tar) -timeout 2h -tags containers ./systemtest/containers \
		-compose $(abspath $(COMPOSE)) $(CONTAINERS)

# The tests replace the package's binary by PAWL.
bin/pawl.deb: deploy/dist.sh $(wildcard deploy/debian/*)
	GO=$(GO) VERSION=1.2.3 deploy/dist.sh $@.partial linux/$$($(GO) env GOARCH)
	mv $@.partial/*.deb $@ && rm -r $@.partial

HELM_TEST = $(GO) -C workloads/e2e/systemtest/packaging test -vet=off -count=1 -timeout 30m -tags helm -helm $(abspath $(HELM))

test-helm: $(HELM) ## lint and render the Helm chart (needs the git history; installs Helm unless HELM names it)
	@$(call again,$(HELM_TEST) $(call suite,all))

test-helm.all = -run ^TestChart
## SUITE=manifest: generate deploy/statefulset.yaml from the chart
test-helm.manifest = -run ^TestChartGeneratesManifest -rewrite

HELM3 ?= bin/helm3/bin/helm
RELEASED_PAWLS = bin/pawl-0.8.0 bin/pawl-0.11.0
IN_KUBERNETES = PAWL=$(abspath $(or $(PAWL),bin/pawl)) KUBE_BIN=$(abspath $(KUBE_BIN)) CONTAINERD_ROOT=$(CURDIR)/bin/containerd $(CURDIR)/.ci/with-kubernetes

tools/kubernetes: tools/podman $(if $(PAWL),,bin/pawl) $(KUBE_BIN)/kubelet bin/containerd
	@$(call apt-install,busybox-static python3)

test-kubernetes: tools/kubernetes $(HELM) $(HELM3) bin/helmlibrary $(RELEASED_PAWLS) bin/prometheus-types ## run the chart in a private Kubernetes; needs Debian, root, cgroup v1, the git history, and micromamba or KUBE_BIN (PAWL=binary; KUBERNETES holds test flags)
	$(HELM_TEST) -v -timeout 90m -parallel 3 -exec "env 'RELEASED_PAWLS=$(abspath $(RELEASED_PAWLS))' $(IN_KUBERNETES)" -run ^TestKubernetes \
		-helm3 $(abspath $(HELM3)) -helm-library $(CURDIR)/bin/helmlibrary $(KUBERNETES)

kubernetes-shell: tools/kubernetes $(HELM) ## open a shell in such a Kubernetes, which ends with it (PAWL=binary; COMMAND replaces the shell)
	@PATH="$(abspath $(dir $(HELM))):$$PATH" $(IN_KUBERNETES) $(or $(COMMAND),bash)

test-arm64: bin/pawlsim ## run the arm64 broker and simulator under emulation (Linux; needs qemu-user)
	@command -v qemu-aarch64 >/dev/null || { echo "install qemu-user" >&2; exit 1; }
	CGO_ENABLED=0 GOARCH=arm64 $(GO) build -o bin/arm64/ ./cmd/pawl ./cmd/pawlsim
	@$(call again,$(GO) -C workloads/e2e/systemtest/packaging test -vet=off -count=1 -v -timeout 30m -tags qemu -run ^TestArm64)
