package chart

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"
)

// lookupTimeout leaves time to repeat a lost query, which the resolver does after 5 s.
const lookupTimeout = 8 * time.Second

// appliedReplicas returns the number of pods before the change. DNS shows those of kubectl scale and of older charts.
//
// Without DNS the chart's own record must do. helm upgrade then still compares replicas with the StatefulSet, except
// with Scale, where it leaves the removed nodes to the Jobs.
func (s *step) appliedReplicas(ctx context.Context) (int, error) {
	resolvConf, _ := os.ReadFile("/etc/resolv.conf") // without it, names stay relative
	count, err := s.countPods(ctx, clusterDomain(string(resolvConf), s.app.Getenv("NAMESPACE")), net.DefaultResolver.LookupHost)
	if err == nil {
		return count, nil
	}
	err = fmt.Errorf("DNS does not work (%w); a NetworkPolicy must allow it for pods with the label pawl/job-of", err)
	if s.Scale {
		return 0, fmt.Errorf("hooks.scale cannot find the nodes, because %w", err)
	}
	s.say("pods from kubectl scale or an older chart were not counted, because %v", err)
	return count, nil
}

// countPods looks up the pods beyond those of the applied release. After an error, count has those found before.
func (s *step) countPods(ctx context.Context, domain string, lookUp func(context.Context, string) ([]string, error)) (count int, _ error) {
	const maxGap = 3 // Pending pods have no address
	count = s.applied.Replicas
	for i := count; i < count+maxGap; i++ {
		lookupCtx, cancel := context.WithTimeout(ctx, lookupTimeout)
		_, err := lookUp(lookupCtx, s.host(i)+domain)
		cancel()
		if err == nil {
			count = i + 1
		} else if dnsErr, ok := errors.AsType[*net.DNSError](err); !ok || !dnsErr.IsNotFound {
			return count, err
		}
	}
	return count, nil
}

// clusterDomain returns the suffix that makes a pod's name absolute, such as ".cluster.local.", or "". With a relative
// name, the resolver goes on to the host's search domains, where a wildcard record stands in for every missing pod.
func clusterDomain(resolvConf, namespace string) string {
	for field := range strings.FieldsSeq(resolvConf) {
		if domain, ok := strings.CutPrefix(field, namespace+".svc."); ok {
			return "." + strings.TrimSuffix(domain, ".") + "."
		}
	}
	return ""
}
