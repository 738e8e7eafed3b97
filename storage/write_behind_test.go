package storage

import (
	"testing"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// Appends in rotation make all segments due at once, and one hot segment competes with them.
func TestWriteBehindKeepsUpWithoutBursts(t *testing.T) {
	const appendBytes = 4000
	b := newWriteBehind(DefaultConfig())
	segments := make([]*segment, 256)
	for i := range segments {
		segments[i] = &segment{log: LogID{Partition: int32(i)}}
		segments[i].file.Store(new(vfs.File))
	}
	sizes, writtenBack := map[LogID]int64{}, map[LogID]int64{}
	backlog := int64(0)
	for i := range 100_000 {
		for _, seg := range []*segment{segments[0], segments[i%len(segments)]} {
			b.add(seg, sizes[seg.log], appendBytes)
			sizes[seg.log] += appendBytes
			backlog += appendBytes
		}
		for burst, r := range b.takeDue() {
			if burst > 0 || r.Pos != writtenBack[r.Log] || r.Len < 128<<10 || r.Len > 512<<10 {
				t.Fatalf("append %d: region %d is %+v, after %d bytes", i, burst, r, writtenBack[r.Log])
			}
			writtenBack[r.Log] += r.Len
			backlog -= r.Len
		}
		if backlog > 48<<20 {
			t.Fatalf("append %d: backlog of %d bytes", i, backlog)
		}
	}
}
