package main

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/cmd/pawlvet/internal/layers"
)

func TestHostsAreListedAndTheCoreIsNot(t *testing.T) {
	pkgs, err := racePackages()
	if err != nil {
		t.Fatal(err)
	}
	for pkg, want := range map[string]bool{
		"broker/server/host": true, "broker/server/tcp": true, "broker/monitor/recording": true, "storage": true, "storage/vfs": true, "cmd/pawl/internal/serve": true,
		"broker": false, "broker/partition": false, "sim": false, "workloads/load": false, "workloads/chaos/relay": true,
	} {
		if got := slices.Contains(pkgs, layers.Module+"/"+pkg); got != want {
			t.Errorf("%s listed: %t, want %t", pkg, got, want)
		}
	}
}
