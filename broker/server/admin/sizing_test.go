package admin

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/server/admin/web/buffers"
)

func TestManualHasTheMemoryOfHTTPRequests(t *testing.T) {
	const connections = 3 * maxConnections // of the console, the registry and the proxy
	row := fmt.Sprintf("| HTTP bodies and responses | %d |", (buffers.TotalBytes+connections*buffers.FreeBytes)>>20)
	if page, err := os.ReadFile("../../../docs/operations/sizing.md"); !strings.Contains(string(page), row) {
		t.Errorf("docs/operations/sizing.md lacks %q: %v", row, err)
	}
}
