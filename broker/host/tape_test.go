package host

import (
	"bytes"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/recording"
)

// items are such as do not become less when they are compressed.
func items(n int) []byte {
	p, rng := make([]byte, n), rand.New(rand.NewPCG(1, 2))
	for i := range p {
		p[i] = byte(rng.Uint32())
	}
	return p
}

// taped writes items to a tape of their own, and returns what is in the directory then, and
// what was logged.
func taped(t *testing.T, dir string, limit int64, p []byte) (files []string, logged string) {
	t.Helper()
	var log bytes.Buffer
	tape, err := NewRecordingWriter(dir, 3, limit, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tape.Write(p); err != nil {
		t.Error(err)
	}
	if err := tape.Close(); err != nil {
		t.Error(err)
	}
	if _, err := tape.Write(p); err == nil {
		t.Error("written after the end")
	}
	files, err = filepath.Glob(filepath.Join(dir, "node-3-*"+recording.Suffix))
	if err != nil {
		t.Fatal(err)
	}
	return files, log.String()
}

func TestRecordingsOfEarlierProcessesMakeRoom(t *testing.T) {
	dir, p := t.TempDir(), items(1000)
	first, _ := taped(t, dir, 2500, p)
	taped(t, dir, 2500, p)
	files, log := taped(t, dir, 2500, p)
	if len(files) != 2 || files[0] == first[0] || strings.Contains(log, "ends") {
		t.Errorf("%v, %s", files, log)
	}
	got, err := os.ReadFile(files[1])
	if err != nil || !bytes.Equal(got, recording.AppendBlock(nil, p)) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	if files, log = taped(t, dir, 900, p); len(files) != 1 || !strings.Contains(log, "recording stopped") {
		t.Errorf("%v, %s", files, log)
	}
}

// TestATapeDoesNotWaitForTheDisk has a disk that takes nothing.
func TestATapeDoesNotWaitForTheDisk(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	tape := startRecordingWriter(w, 1<<40, slog.New(slog.NewTextHandler(&log, nil)))
	p := items(maxRecordingBufferBytes / 4)
	n := 0
	for ; err == nil && n < 20; n++ { // one backlog may be on its way, and another waits
		_, err = tape.Write(p)
	}
	if err != errOverflow || n <= 4 {
		t.Errorf("after %d writes: %v", n, err)
	}
	read := make(chan int64)
	go func() {
		n, _ := io.Copy(io.Discard, r)
		read <- n
	}()
	if err := tape.Close(); err != nil {
		t.Error(err)
	}
	<-read
	r.Close()
	if c := strings.Count(log.String(), "recording stopped"); c != 1 {
		t.Errorf("said %d times:\n%s", c, &log)
	}
}
