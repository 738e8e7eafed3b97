// Package containers tests the container images, the Compose file and the Debian package under Podman.
// `make test-containers` runs the tests through .ci/with-podman, which builds the images and isolates the engine.
// CI runs those that -short does not skip.
package containers
