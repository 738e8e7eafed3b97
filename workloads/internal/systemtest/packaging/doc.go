// Package packaging tests the Dockerfile, the files in deploy and the release packages.
// It is a module of its own, to keep the Compose and Kubernetes libraries out of pawl's
// dependencies. Run it on Linux with `make test-packaging`, `test-deb`, `test-helm`,
// `test-image`, `test-kubernetes` and `test-arm64`.
//
// It needs no container engine. `make test-image` builds and runs the images with buildah.
// In the tests of clusters, each container becomes a process with its own loopback
// address and root directory, which replace the host names and paths in its command,
// environment and configuration file.
package packaging
