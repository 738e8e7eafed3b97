package packaging

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"syscall"
	"testing"
	"time"
)

var repository, _ = filepath.Abs("../../../..")

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)
	return string(text)
}

// run returns the output of a command that must succeed.
func run(t *testing.T, dir string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// loopbackIP returns an address on which the standard ports are free.
func loopbackIP() string {
	return fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(250), rand.IntN(256), 1+rand.IntN(250))
}

// unusedSettings matches the warnings of a node that its deployment has misconfigured.
var unusedSettings = regexp.MustCompile("ignoring environment|ignoring Kafka settings|on no named volume")

// startBroker runs cmd until stop is called or the test ends. It must have used all of its
// settings, and exit cleanly on SIGTERM.
func startBroker(t *testing.T, cmd *exec.Cmd) (stop func()) {
	t.Helper()
	var log bytes.Buffer
	cmd.Stderr = &log
	check(t, cmd.Start())
	stop = sync.OnceFunc(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		defer time.AfterFunc(time.Minute, func() { cmd.Process.Kill() }).Stop()
		err := cmd.Wait()
		if text := log.String(); err != nil || t.Failed() || unusedSettings.MatchString(text) {
			t.Errorf("%s: %v\n%s", cmd, err, text)
		}
	})
	t.Cleanup(stop)
	return stop
}

// await polls a condition until it returns nil.
func await(t *testing.T, condition func() error) {
	t.Helper()
	deadline := time.Now().Add(3 * time.Minute)
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, 500*time.Millisecond) {
		err := condition()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(pause)
	}
}

// awaitOK polls an HTTP route until it returns 200.
func awaitOK(t *testing.T, route string) {
	t.Helper()
	awaitURL(t, &http.Client{Timeout: 10 * time.Second}, "http://"+route)
}

func awaitURL(t *testing.T, client *http.Client, url string) {
	t.Helper()
	await(t, func() error {
		resp, err := client.Get(url)
		if err != nil {
			return err
		}
		if resp.Body.Close(); resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: status %s", url, resp.Status)
		}
		return nil
	})
}

func produce(t *testing.T, pawl, broker string) {
	t.Helper()
	run(t, "/", "sh", "-c", `echo hello | "$0" produce greetings --timeout 1m --brokers "$1"`, pawl, broker)
}

func consume(t *testing.T, pawl, broker string) {
	t.Helper()
	if got := run(t, "/", pawl, "consume", "greetings", "--count", "1", "--timeout", "1m", "--brokers", broker); got != "hello\n" {
		t.Fatalf("consumed %q, want hello", got)
	}
}
