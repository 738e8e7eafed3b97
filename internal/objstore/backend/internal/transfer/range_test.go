package transfer

import (
	"testing"

	"github.com/pawlbroker/pawl/internal/objstore"
)

func FuzzRangeLength(f *testing.F) {
	f.Add("bytes 2-5/10", int64(4), int64(2), int64(4))
	f.Add("", int64(10), int64(0), int64(4))
	f.Fuzz(func(t *testing.T, contentRange string, contentLength, offset, maxBytes int64) {
		if objstore.CheckGet("a", offset, maxBytes) != nil {
			return
		}
		if n, err := RangeLength(contentRange, contentLength, offset, maxBytes); err == nil && (n < 0 || n > maxBytes) {
			t.Errorf("length %d", n)
		}
	})
}
