// Package runtest has the tests of packages timeline and fault that run a simulation. Beside the internal tests of those
// packages, they would make go test compile most of the simulator again.
package runtest
