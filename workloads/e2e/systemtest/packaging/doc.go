// Package packaging tests the Helm chart and the release archives. It is a module of its own, to keep Kubernetes'
// libraries out of pawl's dependencies. Run it on Linux with `make test-packaging`, `test-helm`,
// `test-kubernetes` and `test-arm64`.
package packaging
