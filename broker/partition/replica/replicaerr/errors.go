// Package replicaerr defines the errors of package replica that have a Kafka error code. Package wire imports it in place
// of replica, so that a change of the replication protocol does not rebuild every package that encodes a request.
package replicaerr

import "errors"

// Package replica exports and documents these.
var (
	ErrNotLeader    = errors.New("not leader or follower")
	ErrFencedEpoch  = errors.New("fenced leader epoch")
	ErrUnknownEpoch = errors.New("unknown leader epoch")
)
