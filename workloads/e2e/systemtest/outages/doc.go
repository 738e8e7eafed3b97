// Package outages measures how real clients fare while a fault lasts, and tests power cuts and failure prediction on
// the same hosts. It also measures replication between distant nodes.
// It needs Linux, root and the build tag outages; docs/operations/outages.md has the method. The tests in the files
// loopback_*_test.go, which make outages SUITE=loopback runs, need only the tag.
//
// A row is one experiment on a new cluster. It runs in a sandbox: a copy of the test process with network, mount and
// PID namespaces of its own. A host is a further network namespace on the sandbox's bridge. The victim is the node that
// a fault hits, and the bystander is the node that is neither the victim nor the controller. The probe is a producer
// that finds a new leader at once, and so shows the outage of the cluster itself.
package outages
