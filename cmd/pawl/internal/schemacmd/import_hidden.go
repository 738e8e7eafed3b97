package schemacmd

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
)

// maxProbedIDs bounds the requests of findHidden.
const maxProbedIDs = 1000

// findHidden returns ids that a registry denies to its client. Lists silently omit what ACLs hide, so it requests
// ids that the snapshot lacks. An empty result does not prove that nothing is hidden.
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
	unlisted := nearestUnlisted(listed, highest)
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

// nearestUnlisted returns the unlisted ids up to highest that are nearest to a listed one or to either end, since a
// registry may have skipped long ranges.
func nearestUnlisted(listed map[schema.ID]bool, highest schema.ID) (ids []schema.ID) {
	seen := maps.Clone(listed)
	queue := slices.Sorted(maps.Keys(listed))
	slices.Reverse(queue)
	visit := func(id schema.ID) {
		if id > 0 && id <= highest && !seen[id] && len(ids) < maxProbedIDs {
			seen[id], ids, queue = true, append(ids, id), append(queue, id)
		}
	}
	visit(highest)
	visit(1)
	for i := 0; i < len(queue); i++ {
		visit(queue[i] + 1)
		visit(queue[i] - 1)
	}
	return ids
}

// isUnreadable reports whether a registry lacks an id or a route, or denies it.
func isUnreadable(err error) bool {
	return isUnsupported(err) || registryclient.HasStatus(err, http.StatusForbidden)
}
