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

	"github.com/pawlbroker/pawl/broker/monitor/recording"
)

// items returns n incompressible bytes.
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
		t.Error("a write after Close succeeded")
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
	if len(files) != 2 {
		t.Fatalf("the recordings are %v, want the two that fit the limit", files)
	}
	if files[0] == first[0] {
		t.Errorf("the oldest recording %s was kept", first[0])
	}
	if strings.Contains(log, "recording stopped") {
		t.Errorf("a recording within the limit was stopped: %s", log)
	}
	got, err := os.ReadFile(files[1])
	if err != nil {
		t.Fatal(err)
	}
	if want := recording.AppendBlock(nil, p); !bytes.Equal(got, want) {
		t.Errorf("the newest recording (%d bytes) differs from the written block (%d bytes)", len(got), len(want))
	}
	files, log = taped(t, dir, 900, p)
	if len(files) != 1 {
		t.Errorf("the recordings are %v, want only the one that reached the limit", files)
	}
	if !strings.Contains(log, "recording stopped") {
		t.Errorf("reaching the limit was not logged: %s", log)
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
	if err != errOverflow {
		t.Errorf("write %d to a blocked disk returned %v, want errOverflow", n, err)
	}
	if n <= 4 {
		t.Errorf("write %d failed, although the buffer has room for four", n)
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
		t.Errorf("the end of the recording was logged %d times, want once:\n%s", c, &log)
	}
}
