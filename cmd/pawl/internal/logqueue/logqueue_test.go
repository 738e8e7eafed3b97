package logqueue

import (
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestBlockedPipe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		q := New(w, 6, func(n int64) { fmt.Fprintln(w, "dropped", n) })
		for i := range 100 {
			fmt.Fprintln(q, i)
		}
		q.Flush(time.Second) // gives up
		go func() {
			q.Flush(time.Second)
			fmt.Fprintln(q, "longer than the queue")
			q.Flush(time.Second)
			w.Close()
		}()
		const want = "0\n1\n2\ndropped 97\nlonger than the queue\n"
		if got, _ := io.ReadAll(r); string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
