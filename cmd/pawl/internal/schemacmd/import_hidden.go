package schemacmd

import (
	"context"
	"net/http"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
	"github.com/pawlbroker/pawl/internal/registry/schema"
)

// maxProbedIDs bounds the requests of findHidden.
const maxProbedIDs = 1000

// findHidden returns ids that a registry denies to its client. Lists silently omit what ACLs hide, so it requests
// the highest ids that the snapshot lacks. An empty result does not prove that nothing is hidden.
func findHidden(ctx context.Context, registry *registryclient.Client, s *snapshot) ([]schema.ID, error) {
	listed, highest := map[schema.ID]bool{}, schema.ID(1)
	for _, v := range s.versions {
		listed[v.ID] = true
		highest = max(highest, v.ID)
	}
	if len(s.versions) > 0 {
		issued, err := registry.MaxID(ctx, s.versions[0].ID)
		if err != nil && !isUnreadable(err) {
			return nil, err
		}
		highest = max(highest, issued)
	}
	var unlisted []schema.ID
	for id := highest; id > 0 && len(unlisted) < maxProbedIDs; id-- {
		if !listed[id] {
			unlisted = append(unlisted, id)
		}
	}
	denied, err := fetchAll(ctx, unlisted, func(ctx context.Context, id schema.ID) (bool, error) {
		_, err := registry.SchemaByID(ctx, id)
		if isUnreadable(err) {
			return registryclient.HasStatus(err, http.StatusForbidden), nil
		}
		return false, err
	})
	if err != nil {
		return nil, err
	}
	hidden := []schema.ID{}
	for i, id := range unlisted {
		if denied[i] {
			hidden = append(hidden, id)
		}
	}
	return hidden, nil
}

// isUnreadable reports whether a registry lacks an id or a route, or denies it.
func isUnreadable(err error) bool {
	return isUnsupported(err) || registryclient.HasStatus(err, http.StatusForbidden)
}
