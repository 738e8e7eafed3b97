//go:build interop

package interop

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Some clients' tests stop and start their brokers with Docker Compose. They find a
// docker that asks this process to do it.

// dockerAddr is the environment variable that says where to ask.
const dockerAddr = "INTEROP_DOCKER"

// docker is the program of that name: docker compose stop|start SERVICE.
func docker(args []string) int {
	if len(args) != 3 || args[0] != "compose" {
		fmt.Fprintf(os.Stderr, "docker: %q is not to be had here\n", args)
		return 1
	}
	resp, err := http.Post(os.Getenv(dockerAddr)+"/docker/"+args[1]+"/"+args[2], "", nil)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer resp.Body.Close()
	io.Copy(os.Stderr, resp.Body)
	if resp.StatusCode != http.StatusOK {
		return 1
	}
	return 0
}

// dockerPath is a PATH with docker first.
func dockerPath(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	self, err := os.Executable()
	if err == nil {
		err = os.Symlink(self, filepath.Join(dir, "docker"))
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir + string(filepath.ListSeparator) + os.Getenv("PATH")
}

// compose does what docker asks for. A path is /docker/stop/kafka-1.
func (n *nodes) compose(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var what, name string
	fmt.Sscanf(strings.ReplaceAll(r.URL.Path, "/", " "), " docker %s %s", &what, &name)
	var err error
	switch pid := n.pids[name]; {
	case what == "stop" && pid > 0:
		err = n.stop(name, pid)
	case what == "start" && pid == 0:
		err = n.start(name)
	default:
		err = fmt.Errorf("%s %s: it has process %d", what, name, pid)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
	}
}

// stop ends a broker in good order. pawl dev then logs how to start it.
func (n *nodes) stop(name string, pid int) error {
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		return err
	}
	n.pids[name] = 0
	id := strings.TrimPrefix(name, "kafka-")
	ctx, cancel := context.WithTimeout(n.dev.t.Context(), patience)
	defer cancel()
	exit, err := n.dev.AwaitLines(ctx, "node "+id+" exited")
	if _, n.revival[name], _ = strings.Cut(exit, "start it with: pawl "); n.revival[name] == "" {
		return fmt.Errorf("%s does not stop: %q, %v", name, exit, err)
	}
	return nil
}

func (n *nodes) start(name string) error {
	node, err := launch(n.dev.t, exec.Command(binary, strings.Fields(n.revival[name])...))
	if err != nil {
		return err
	}
	n.pids[name], n.again[name] = node.PID(), node
	return node.ready()
}
