package backupcmd

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/backend"
)

func TestStoreRequestsShareAConnection(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "key")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	var connections atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNoContent)
	}))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	server.Start()
	defer server.Close()
	client, err := backend.Open(objstore.URL{Bucket: "backups", Endpoint: server.URL, Region: "us-east-1"})
	if err != nil {
		t.Fatal(err)
	}
	defer client.CloseIdleConnections()

	const requests = 100
	for range requests {
		if err := (store{t.Context(), client}).Delete("chunk"); err != nil {
			t.Fatal(err)
		}
	}
	// On a busy machine, net/http occasionally discards a good connection.
	if n := connections.Load(); n > requests/10 {
		t.Errorf("%d requests opened %d connections", requests, n)
	}
}
