package disaster

// Backups in buckets with retention and lifecycle rules.

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"
)

// bucket is an S3 server in memory.
type bucket struct {
	url string

	mu       sync.Mutex
	objects  map[string][]byte
	archived map[string]bool
	// writeOnce forbids replacing and deleting objects. It also loses the response to each write.
	writeOnce bool
}

func newBucket(t *testing.T) *bucket {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "key")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	b := &bucket{objects: map[string][]byte{}, archived: map[string]bool{}}
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	b.url = "s3://bucket?region=us-east-1&endpoint=" + server.URL
	return b
}

func (b *bucket) locked(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

func (b *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	b.mu.Lock()
	defer b.mu.Unlock()
	fail := func(status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	}
	w.Header().Set("ETag", `"1"`)
	key := strings.TrimPrefix(r.URL.Path, "/bucket/")
	switch data, exists := b.objects[key]; {
	case key == "":
		b.list(w, r.FormValue("prefix"))
	case b.writeOnce && exists && r.Method != http.MethodGet:
		fail(http.StatusForbidden, "RetentionPolicyNotMet")
	case r.Method == http.MethodPut:
		if b.objects[key] = body; b.writeOnce {
			fail(http.StatusInternalServerError, "InternalError")
		}
	case r.Method == http.MethodDelete:
		delete(b.objects, key)
		w.WriteHeader(http.StatusNoContent)
	case !exists:
		fail(http.StatusNotFound, "NoSuchKey")
	case b.archived[key]:
		fail(http.StatusForbidden, "InvalidObjectState")
	default:
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(data))
	}
}

func (b *bucket) list(w io.Writer, prefix string) {
	classes := map[bool]string{false: "STANDARD", true: "GLACIER"}
	fmt.Fprint(w, "<ListBucketResult><Name>bucket</Name>")
	for key, data := range b.objects {
		if strings.HasPrefix(key, prefix) {
			fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><StorageClass>%s</StorageClass></Contents>", key, len(data), classes[b.archived[key]])
		}
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

func TestBackupCopiesArchivedChunksAgain(t *testing.T) {
	b, c := newBucket(t), startSingle(t)
	c.CreateTopic("orders", 1)
	values := produceValues(t, c.Cluster, "orders", "order", 10)
	c.expect(0, "backup create --to "+b.url)
	b.locked(func() {
		for key := range b.objects {
			b.archived[key] = strings.HasPrefix(key, "data/")
		}
	})
	c.expect(1, "backup verify --from "+b.url, "partition orders-0", "is archived")
	c.expect(0, "backup create --keep 1 --yes --to "+b.url, "is archived", "copying partition orders-0 again")
	c.expect(0, "backup restore --yes --prefix copy. --from "+b.url)
	expectValues(t, c.Cluster, "copy.orders", values)
}

func TestBackupInAWriteOnceBucket(t *testing.T) {
	b, c := newBucket(t), startSingle(t)
	b.locked(func() { b.writeOnce = true })
	c.CreateTopic("orders", 1)
	create := "backup create --keep 1 --yes --to " + b.url
	for range 2 {
		produceValues(t, c.Cluster, "orders", "order", 10)
		c.expect(0, create, "stay until a later backup")
	}
	c.expect(0, "backup verify --from "+b.url, "00000001-", "00000002-")
	b.locked(func() { b.writeOnce = false })
	c.expect(0, create, "deleted backup 00000001-", "deleted backup 00000002-")
	b.locked(func() {
		if len(b.objects) != 2 {
			t.Errorf("%d objects, want a manifest and a chunk", len(b.objects))
		}
	})
}
