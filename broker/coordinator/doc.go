// Package coordinator groups the coordinator runtime (package coordination) and the group, transaction and share
// coordinators that run on it.
package coordinator
