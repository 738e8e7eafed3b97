// Package upgrade tests compatibility with released versions of pawl.
//
// The default test opens the data directories in testdata. Each archive holds the
// directories of a cluster of a released binary, and the JSON file beside it what that
// binary reported to clients. `make fixtures RELEASE=commit` adds those of a release.
//
// `make upgrade` builds each release from the git history and upgrades a cluster of
// it node by node under load.
package upgrade
