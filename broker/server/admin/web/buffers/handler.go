package buffers

import (
	"bytes"
	"cmp"
	"io"
	"net/http"

	"github.com/pawlbroker/pawl/broker/registry/schema/jsontext"
)

const (
	// bodyCopies counts a body, the handler's growing copy, and the decoded strings.
	bodyCopies = 6
	// bytesPerValue is for a decoded element of a list or a map.
	bytesPerValue = 128
	// responseCopies counts a response, its encoder's spare room, and the values that it encodes.
	responseCopies = 3
)

// Admit replaces the JSON body of r, of at most maxBytes, by one in memory, and holds enough to decode it. The writer
// that it returns holds the response. Instead of one that does not fit, it sends ErrBusy with writeError.
func (h *Hold) Admit(w http.ResponseWriter, r *http.Request, maxBytes int, writeError func(http.ResponseWriter, error)) (http.ResponseWriter, error) {
	body, err := h.ReadBody(r, maxBytes, bodyCopies)
	if err != nil {
		return w, err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return &responseWriter{ResponseWriter: w, hold: h, writeError: writeError}, h.Grow(bytesPerValue * jsontext.Count(body).Values)
}

// responseWriter is for responses that have a body, since it sends the status with the first Write.
type responseWriter struct {
	http.ResponseWriter
	hold       *Hold
	writeError func(http.ResponseWriter, error)
	status     int
	started    bool
	err        error
}

func (w *responseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *responseWriter) WriteHeader(status int) { w.status = status }

// Write never waits for memory, since data exists already.
func (w *responseWriter) Write(data []byte) (int, error) {
	if w.err == nil && !w.hold.TryGrow(max(responseCopies*len(data)-w.hold.bytes, 0)) {
		w.err = ErrBusy
		if !w.started {
			w.writeError(w.ResponseWriter, w.err)
		}
	}
	if w.err != nil {
		return 0, w.err
	}
	if !w.started {
		w.started = true
		w.ResponseWriter.WriteHeader(cmp.Or(w.status, http.StatusOK))
	}
	return w.ResponseWriter.Write(data)
}
