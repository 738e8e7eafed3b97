// Package prediction tests failure prediction on real pawl processes. The test of a
// slowing disk needs strace and the build tag monitoring.
package prediction
