package backupcmd

import (
	"context"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/backend"
)

// checkOutsideTieredStorage returns an error if a parent of the URL is the tiered storage of a cluster. It stops at the
// first parent that it cannot list, since the credentials may be limited to the URL.
func checkOutsideTieredStorage(ctx context.Context, url objstore.URL) error {
	const timeout = 5 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for parent := parentOf(url); parent != url; url, parent = parent, parentOf(parent) {
		client, err := backend.Open(parent)
		if err != nil {
			return err
		}
		markers, err := objstore.ListAll(client.Store(ctx), objstore.OwnerPrefix)
		if err != nil {
			return nil
		}
		for _, marker := range markers {
			if _, id := objstore.ParseOwnerKey(marker.Key); id != 0 {
				return fmt.Errorf("the URL is inside %s, which holds tiered topics; give backups a prefix outside it", parent)
			}
		}
	}
	return nil
}

// parentOf returns the URL without its last path segment. The parent of a bucket or of the root directory is itself.
func parentOf(url objstore.URL) objstore.URL {
	if url.Dir != "" {
		url.Dir = path.Dir(url.Dir)
	} else {
		url.Prefix = url.Prefix[:max(strings.LastIndex(url.Prefix, "/"), 0)]
	}
	return url
}
