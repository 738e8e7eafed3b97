package main

import (
	"bufio"
	"fmt"
	"os"
	"syscall"
	"testing"
)

func TestNodeSurvivesTheReaderOfItsLog(t *testing.T) {
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	addr := fmt.Sprint("127.0.0.1:", freeBase(t, 1))
	node := program(t.Context(), t, "serve", "--data-dir", t.TempDir(), "--listen", addr, "--set", "pawl.http.listen=127.0.0.1:0")
	node.Stdout, node.Stderr = writer, writer
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	killAtCleanup(t, node)
	writer.Close()
	for lines := bufio.NewScanner(reader); lines.Scan() && lines.Text() != "ready"; {
	}
	reader.Close()
	if out, err := program(t.Context(), t, "topic", "create", "t", "--brokers", addr, "--timeout", "1m").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if err := node.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := node.Wait(); err != nil {
		t.Errorf("the node ends with %v", err)
	}
}
