package chart

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

func stepAfter(appliedReplicas int) *step {
	getenv := func(string) string { return "pawl-nodes.svc.svc" } // DOMAIN, in a namespace named svc
	return &step{release: release{Name: "pawl"}, applied: release{Replicas: appliedReplicas}, app: cli.New(nil, nil, nil, getenv)}
}

func TestWildcardSearchDomainAddsNoPods(t *testing.T) {
	const resolvConf = "search svc.svc.k8s.example svc.k8s.example k8s.example corp.example\nnameserver 10.96.0.10\noptions ndots:5\n"
	pods := []string{"pawl-3.pawl-nodes.svc.svc.k8s.example.", "pawl-5.pawl-nodes.svc.svc.k8s.example."}
	count, err := stepAfter(3).countPods(t.Context(), clusterDomain(resolvConf, "svc"), func(_ context.Context, name string) ([]string, error) {
		if !strings.HasSuffix(name, ".") {
			t.Fatalf("the relative name %s would match a wildcard in corp.example", name)
		}
		if !slices.Contains(pods, name) {
			return nil, &net.DNSError{IsNotFound: true}
		}
		return []string{"10.244.0.2"}, nil
	})
	if count != 6 || err != nil {
		t.Errorf("got %d pods and %v, want 6", count, err)
	}
}

func TestSilentNameServerIsNotTakenForMissingPods(t *testing.T) {
	lookups, timeout := 0, &net.DNSError{IsTimeout: true}
	count, err := stepAfter(3).countPods(t.Context(), "", func(ctx context.Context, _ string) ([]string, error) {
		if _, ok := ctx.Deadline(); !ok {
			t.Error("the lookup has no deadline")
		}
		lookups++
		return nil, timeout
	})
	if count != 3 || !errors.Is(err, timeout) || lookups != 1 {
		t.Errorf("got %d pods and %v after %d lookups, want the applied 3 and the error of the first", count, err, lookups)
	}
}
