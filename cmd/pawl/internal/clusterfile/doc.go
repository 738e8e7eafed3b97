// Package clusterfile implements `pawl cluster export`, `diff` and `apply`.
//
// A spec describes a cluster's settings, topics, group settings, quotas, users and ACLs. One is parsed from a YAML file
// and another read from the cluster. A plan is the ordered steps that turn the second into the first. An extra is
// something that only the cluster has, in a section that the file has; pruning removes extras.
package clusterfile
