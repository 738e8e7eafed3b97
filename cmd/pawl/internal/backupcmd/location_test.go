package backupcmd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/internal/objstore"
)

func TestTieredStorageIsFoundAfterAnEmptyPage(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "key")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		page := "<IsTruncated>true</IsTruncated><NextContinuationToken>2</NextContinuationToken>"
		if r.URL.Query().Has("continuation-token") {
			page = "<Contents><Key>" + objstore.OwnerKey("cluster", 1) + "</Key></Contents>"
		}
		fmt.Fprintf(w, "<ListBucketResult><Name>logs</Name>%s</ListBucketResult>", page)
	}))
	defer server.Close()
	url := objstore.URL{Bucket: "logs", Prefix: "backups", Endpoint: server.URL, Region: "us-east-1"}
	if err := checkOutsideTieredStorage(t.Context(), url); !strings.Contains(fmt.Sprint(err), "holds tiered topics") {
		t.Errorf("got %v", err)
	}
}
