//go:build !linux

package chaoscmd

// Other systems give orphans to init, so a guard reaches only the program's process group.

func adoptOrphans() {}

func killOrphans() {}
