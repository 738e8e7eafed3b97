package chart

import (
	"context"
	"fmt"
	"maps"
	"net"
)

// checkClaims rejects a rollback to claim templates that Kubernetes would reject. Helm would then have no deployed
// revision, and the next upgrade with --reuse-values would take the target's values. The chart itself checks an
// upgrade, because it can see whether the StatefulSet has been deleted.
//
// A larger size passes: a rollback that failed without this check has recorded its smaller size, and must be undone.
func (s *step) checkClaims(ctx context.Context) error {
	if !s.Rollback || s.applied.Claims == nil {
		return nil
	}
	conflicts := !maps.Equal(s.Classes, s.applied.Classes)
	for name, size := range s.Claims {
		applied, isKept := s.applied.Claims[name]
		if !isKept || sizeBytes(size) == sizeBytes(applied) {
			continue
		}
		if s.Grow { // that step deletes the StatefulSet
			return nil
		}
		conflicts = conflicts || sizeBytes(size) < sizeBytes(applied)
	}
	if !conflicts || s.isStopped(ctx) {
		return nil
	}
	sizes, classes := s.applied.Claims, s.applied.Classes
	return fmt.Errorf("the target revision has other volume claims, which Kubernetes cannot change in a StatefulSet; "+
		"instead, upgrade with its values (helm get values --revision) and "+
		"--set storage.size=%s,storage.className=%s,storage.journal.size=%s,storage.journal.className=%s",
		sizes["data"], classes["data"], sizes["journal"], classes["journal"])
}

// isStopped reports whether no pod has an address, as after the deletion of the StatefulSet with its pods.
func (s *step) isStopped(ctx context.Context) bool {
	_, err := net.DefaultResolver.LookupHost(ctx, s.app.Getenv("DOMAIN"))
	dnsErr, ok := err.(*net.DNSError)
	return ok && dnsErr.IsNotFound
}
