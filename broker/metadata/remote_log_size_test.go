package metadata

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
)

func TestRemoteLogSizeLeavesOutTheExpiredPartOfAManifest(t *testing.T) {
	log := RemoteLog{Start: 3 << 38, Objects: []remotelog.Object{
		{ID: remotelog.ID{Base: 0, Next: 1 << 40, Level: 3}, Bytes: 1 << 50},
		{ID: remotelog.ID{Base: 1 << 40, Next: 1<<40 + 1}, Bytes: 100},
	}}
	if got := log.SizeBytes(); got != 1<<48+100 {
		t.Errorf("size %d", got)
	}
}
