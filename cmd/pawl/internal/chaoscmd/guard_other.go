//go:build !linux

package chaoscmd

import "syscall"

// Other systems give orphans to init, so a guard reaches only the program's process group.

func adoptOrphans() {}

func killOrphans() {}

func terminate(group int) { signalGroup(group, syscall.SIGTERM) }

func hasDescendants(group int) bool { return signalGroup(group, 0) == nil }
