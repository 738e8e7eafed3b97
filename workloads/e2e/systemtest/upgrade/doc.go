// Package upgrade tests compatibility with released versions of pawl.
//
// The default test opens the data directories that are archived in testdata. Each archive
// holds the directories of a cluster that ran a released binary. The JSON file beside the
// archive records what that binary reported to clients. `make fixtures RELEASE=commit`
// adds the archive and the JSON file of a release. The archives in testdata/features also have
// an object store and backups, and those in testdata/standby a trash, a store claim and a cluster link.
// Those in testdata/quorum have quorum commit, an unverified election and a replica that skipped uploaded records.
// Those in testdata/defaults have a retained default, records that were set aside, a policy, an IP quota and a cordon.
// Those in testdata/delegation have a journal volume, a delegation token, a setting of a listener and the backoff of a share group.
//
// `make upgrade` builds releases from the git history, and starts a cluster of each. It upgrades that of the latest
// release node by node under load, which CI does too, and stops and migrates the others.
// It also runs testdata/routine_jobs.txt with the release and with this source, and compares the results.
package upgrade
