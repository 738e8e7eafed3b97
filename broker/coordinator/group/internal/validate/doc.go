// Package validate has the checks of requests that consumer, streams and share groups have in common.
//
// By its member epoch, a heartbeat is a join (0), a leave (negative), or a request to stay. It omits the fields that
// have not changed: they are nil, or -1 for the rebalance timeout.
package validate
