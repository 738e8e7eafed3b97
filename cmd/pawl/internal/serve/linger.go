package serve

import (
	"os"
	"time"
)

// linger keeps a pod for the time that the Helm chart asks for, after its node has shut down. While the pod exists, a
// client with stale metadata is rejected at once, and looks for the new leader. Once the pod's address is gone, that
// client waits for its dial timeout. Older images would reject a variable that begins with PAWL_.
func linger() {
	if delay, err := time.ParseDuration(os.Getenv("POD_LINGER")); err == nil {
		time.Sleep(delay)
	}
}
