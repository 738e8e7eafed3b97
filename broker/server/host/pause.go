package host

import "sync"

// Pause blocks the event loop between two steps until release is called. With kill, the
// node then stops without handling another event, so without a controlled shutdown or a
// checkpoint. Disk jobs that are already queued may still complete.
func (h *Host) Pause() (release func(kill bool)) {
	paused := make(chan struct{})
	released := make(chan bool, 1) // carries kill
	h.Post(inspection{run: func() {
		h.steps.discard()
		close(paused)
		h.stopped = <-released
	}})
	select {
	case <-paused:
	case <-h.done:
	}
	var once sync.Once
	return func(kill bool) { once.Do(func() { released <- kill }) }
}
