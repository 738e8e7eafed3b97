package chart

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

var apiClient = &http.Client{Timeout: 30 * time.Second}

// object has the fields of a StatefulSet and of a volume claim that concern sizes.
type object struct {
	Message  string // of an error
	Metadata struct{ Name string }
	Spec     struct {
		VolumeClaimTemplates []object
		Resources            struct{ Requests struct{ Storage string } }
	}
}

// sizeBytes parses a quantity, such as 1.5Gi.
func sizeBytes(text string) int64 {
	digits := strings.TrimRight(text, "mkKMGTPi")
	n, _ := strconv.ParseFloat(digits, 64)
	units := map[string]float64{"m": 1e-3, "": 1, "k": 1e3, "M": 1e6, "G": 1e9, "T": 1e12, "P": 1e15, "Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40, "Pi": 1 << 50}
	return int64(math.Round(n * units[text[len(digits):]]))
}

// grow raises the smaller claims to the target's size. The sizes in a StatefulSet are immutable, so it then deletes one
// that differs, without its pods. Helm creates it again.
func (s *step) grow(ctx context.Context) error {
	for name, size := range s.Claims {
		for i := range s.Replicas {
			path := fmt.Sprintf("persistentvolumeclaims/%s-%s-%d", name, s.Name, i)
			claim, err := s.request(ctx, "GET", "api", path, "")
			if claim != nil && sizeBytes(claim.Spec.Resources.Requests.Storage) < sizeBytes(size) {
				s.say("requesting %s for %s", size, path)
				_, err = s.request(ctx, "PATCH", "api", path, fmt.Sprintf(`{"spec": {"resources": {"requests": {"storage": %q}}}}`, size))
			}
			if err != nil {
				return err
			}
		}
	}
	differs := func(o object) bool {
		size, isKept := s.Claims[o.Metadata.Name]
		return isKept && sizeBytes(o.Spec.Resources.Requests.Storage) != sizeBytes(size)
	}
	for path := "statefulsets/" + s.Name; ; time.Sleep(time.Second) {
		set, err := s.request(ctx, "GET", "apis/apps", path, "")
		if set == nil || !slices.ContainsFunc(set.Spec.VolumeClaimTemplates, differs) {
			return err
		}
		if _, err := s.request(ctx, "DELETE", "apis/apps", path+"?propagationPolicy=Orphan", ""); err != nil {
			return err
		}
	}
}

// request calls Kubernetes' API as the pod's service account, whose CA the Job names in SSL_CERT_FILE. It returns
// nil if there is no such object.
func (s *step) request(ctx context.Context, method, group, path, patch string) (result *object, _ error) {
	server := net.JoinHostPort(s.app.Getenv("KUBERNETES_SERVICE_HOST"), s.app.Getenv("KUBERNETES_SERVICE_PORT"))
	url := fmt.Sprintf("https://%s/%s/v1/namespaces/%s/%s", server, group, s.app.Getenv("NAMESPACE"), path)
	token, tokenErr := os.ReadFile("/var/run/secrets/kubernetes.io/serviceaccount/token")
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(patch))
	if err := errors.Join(tokenErr, err); err != nil {
		return nil, err
	}
	req.Header = http.Header{"Authorization": {"Bearer " + string(token)}, "Content-Type": {"application/merge-patch+json"}}
	resp, err := apiClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound {
		return nil, nil
	}
	if err := json.NewDecoder(resp.Body).Decode(&result); err != nil {
		return nil, fmt.Errorf("%s %s: %s: %w", method, url, resp.Status, err)
	}
	if resp.StatusCode >= 300 {
		return nil, errors.New(result.Message)
	}
	return result, nil
}
