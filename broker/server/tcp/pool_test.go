package tcp

import (
	"testing"

	"pgregory.net/rapid"
)

func TestPooledFramesFit(t *testing.T) {
	var p framePool
	p.put(nil) // a request without a frame to keep
	rapid.Check(t, func(t *rapid.T) {
		size := 1<<rapid.IntRange(0, maxPooledShift).Draw(t, "shift")*rapid.IntRange(8, 16).Draw(t, "eighths")/8 + rapid.IntRange(-1, 1).Draw(t, "delta")
		p.put(make([]byte, size))
		for _, want := range []int{size + 1, size} {
			f := p.get(want)
			if len(f) != want || cap(f) > want+want/classesPerDoubling {
				t.Fatalf("asked for %d bytes, got %d with capacity %d", want, len(f), cap(f))
			}
			p.put(f)
		}
	})
}
