package maelstrom

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pawlbroker/pawl/maelstrom/internal/mesh"
)

func TestBatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, sent := time.Now(), make(chan string, 10)
		b := newBatcher(func(to string, batch peerBatch) {
			sent <- fmt.Sprintf("%d to %s after %v", len(batch.Messages), to, time.Since(began))
		})
		alive := peerMessage{Frame: mesh.Frame{What: mesh.Alive}}
		half := peerMessage{Frame: mesh.Frame{What: mesh.Data, Data: make([]byte, fullBatchBytes/2)}}
		b.add("n2", alive)
		for _, m := range []peerMessage{alive, half, half, alive, half} {
			b.add("n1", m)
		}
		for _, want := range []string{"3 to n1 after 0s", "2 to n1 after 1ms", "1 to n2 after 200ms"} {
			if got := <-sent; got != want {
				t.Errorf("sent %s, want %s", got, want)
			}
		}
		time.Sleep(time.Second) // virtual
		if len(sent) > 0 {
			t.Errorf("also sent %s", <-sent)
		}
	})
}
