// Package shardtest runs a shard over a log in memory, for the tests of its parts.
package shardtest
