package buffers

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

const largeShare = largePoolBytes - othersBytes

// run runs a test in virtual time, and checks that the pools are empty afterwards.
func run(t *testing.T, test func(*testing.T)) {
	synctest.Test(t, test)
	if budget.small.usedBytes != 0 || budget.large.usedBytes != 0 || len(budget.waiters)+len(budget.small.byOwner)+len(budget.large.byOwner) > 0 {
		t.Errorf("left over: %v, %v, %v", budget.small, budget.large, budget.waiters)
	}
}

// take returns a Hold that has asked the pools for bytes.
func take(t *testing.T, owner string, bytes int, want error) *Hold {
	t.Helper()
	h := NewHold(t.Context(), owner)
	t.Cleanup(h.Release)
	if err := h.Grow(FreeBytes + bytes); err != want {
		t.Fatalf("%d bytes for %s: got %v, want %v", bytes, owner, err, want)
	}
	return h
}

func TestClientsAndSizesDoNotStarveEachOther(t *testing.T) {
	run(t, func(t *testing.T) {
		first := take(t, "a", 2*largePoolBytes, nil) // it gets the whole share
		take(t, "a", maxSmallBytes+1, ErrBusy)
		take(t, "b", othersBytes, nil)
		take(t, "c", maxSmallBytes+1, ErrBusy)
		for range (smallPoolBytes - othersBytes) / maxSmallBytes {
			take(t, "a", maxSmallBytes, nil)
		}
		take(t, "a", 1, ErrBusy)
		take(t, "a", 0, nil)
		take(t, "c", maxSmallBytes, nil)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if start := time.Now(); NewHold(ctx, "c").Grow(largeShare) != ErrBusy || time.Since(start) != time.Second {
			t.Error("a caller that has left keeps waiting")
		}
		time.AfterFunc(time.Second, first.Release)
		take(t, "c", largeShare, nil)
	})
}

func TestGrowingRequestsDoNotWaitForEachOther(t *testing.T) {
	run(t, func(t *testing.T) {
		first, second := take(t, "a", largeShare/2, nil), take(t, "a", largeShare/2, nil)
		time.AfterFunc(time.Second, func() {
			if second.Grow(largeShare/2) == ErrBusy {
				second.Release()
			}
		})
		calls := 0
		got, err := Keep(first, func() (int, int, error) {
			calls++
			return calls, largeShare / 2, nil
		})
		if got != 2 || err != nil || first.largeBytes != largeShare {
			t.Errorf("got result %d, %v, with %d bytes", got, err, first.largeBytes)
		}
	})
}

func TestLargeRequestIsNotOvertakenByABusyClient(t *testing.T) {
	run(t, func(t *testing.T) {
		first := take(t, "a", 2*othersBytes, nil)
		time.AfterFunc(time.Second, func() {
			if NewHold(t.Context(), "a").TryGrow(othersBytes) {
				t.Error("the busy client has overtaken")
			}
			first.Release()
		})
		take(t, "b", largeShare, nil)
	})
}

func TestReadBody(t *testing.T) {
	run(t, func(t *testing.T) {
		const maxBytes, copies = 1 << 20, 4
		for _, size := range []int{0, FreeBytes / copies, maxBytes, maxBytes + 1} {
			for _, declared := range []int{size, -1} {
				h, r := NewHold(t.Context(), "a"), httptest.NewRequest("POST", "/", strings.NewReader(strings.Repeat("x", size)))
				r.ContentLength = int64(declared)
				body, err := h.ReadBody(r, maxBytes, copies)
				if size > maxBytes && access.CodeOf(err) != http.StatusRequestEntityTooLarge ||
					size <= maxBytes && (err != nil || len(body) != size || h.bytes < copies*size) {
					t.Errorf("%d bytes, declared as %d: read %d, held %d, %v", size, declared, len(body), h.bytes, err)
				}
				h.Release()
			}
		}
		stalled, client := io.Pipe()
		time.AfterFunc(time.Second, func() { client.CloseWithError(io.ErrUnexpectedEOF) })
		r := httptest.NewRequest("POST", "/", stalled)
		r.ContentLength = maxBytes
		// It has taken nothing from the pools, so it needs no Release.
		if _, err := NewHold(t.Context(), "a").ReadBody(r, maxBytes, copies); access.CodeOf(err) != http.StatusBadRequest {
			t.Errorf("a stalled body: %v", err)
		}
	})
}

func TestRecordsHoldTheirBatch(t *testing.T) {
	run(t, func(t *testing.T) {
		for _, c := range []struct {
			codec int8
			size  int
			want  error
		}{{codec.Gzip, 3 << 20, nil}, {codec.Snappy, 3 << 20, nil}, {codec.LZ4, 3 << 20, nil}, {codec.Zstd, 3 << 20, nil}, {codec.Zstd, maxBatchBytes, codec.ErrTooLarge}} {
			batch, err := record.NewBuilder().Append(0, nil, make([]byte, c.size)).Compressed(record.Options{}, c.codec, codec.Compress)
			if err != nil {
				t.Fatal(err)
			}
			h, results := NewHold(t.Context(), "a"), 0
			for entry, err := range h.Records(batch) {
				results++
				if !errors.Is(err, c.want) || err == nil && (len(entry.Value) != c.size || h.bytes < c.size) {
					t.Errorf("%+v: held %d, %v", c, h.bytes, err)
				}
			}
			if results != 1 {
				t.Errorf("%+v: %d results", c, results)
			}
		}
	})
}

func TestResponseThatDoesNotFitIsReplaced(t *testing.T) {
	run(t, func(t *testing.T) {
		take(t, "a", largeShare, nil)
		for owner, want := range map[string]int{"a": http.StatusServiceUnavailable, "b": http.StatusCreated} {
			recorder := httptest.NewRecorder()
			w, err := take(t, owner, 0, nil).Admit(recorder, httptest.NewRequest("GET", "/", nil), 1, access.WriteError)
			access.WriteJSON(w, http.StatusCreated, strings.Repeat("x", maxSmallBytes))
			if err != nil || recorder.Code != want {
				t.Errorf("%s: status %d, %v", owner, recorder.Code, err)
			}
		}
	})
}
