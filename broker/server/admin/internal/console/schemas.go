package console

import (
	"errors"
	"math"
	"net/http"
	"slices"
	"strconv"

	"github.com/pawlbroker/pawl/broker/registry"
	"github.com/pawlbroker/pawl/broker/registry/registryhttp/schemas"
	"github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/broker/server/admin/web/buffers"
)

// This file has the endpoints that show the schema registry. A subject's name is a query parameter, since a
// path cannot hold every name.

const (
	// maxReferrers bounds the schemas that are looked up to list what references a version.
	maxReferrers = 100
	// maxIncompatibilities bounds the reasons in each direction of a comparison.
	maxIncompatibilities = 50
	// liveOnly is the argument that makes the registry's lookups leave out soft-deleted versions.
	liveOnly = false
)

type subjectSummary struct {
	Name             string            `json:"name"`
	Format           schema.Format     `json:"format"` // of the latest version
	Versions         []int32           `json:"versions"`
	Compatibility    registry.Level    `json:"compatibility"`
	OwnCompatibility bool              `json:"ownCompatibility"` // the level is set on the subject, not inherited
	Mode             registrywire.Mode `json:"mode"`
}

// subjectDetail is a subject and one of its versions.
type subjectDetail struct {
	subjectSummary
	Version      int32            `json:"version"`
	Schema       schemaView       `json:"schema"`
	ReferencedBy []subjectVersion `json:"referencedBy"`
}

type schemaView struct {
	ID         schema.ID                `json:"id"`
	Format     schema.Format            `json:"format"`
	Text       string                   `json:"text"`
	References []registrywire.Reference `json:"references"`
}

func viewSchema(s registrywire.Schema) schemaView {
	return schemaView{ID: s.ID, Format: s.Format, Text: s.Text, References: emptyIfNil(s.References)}
}

type subjectVersion struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// registry returns the schema registry under the caller's ACLs.
func (r *request) registry() *schemas.View { return r.cfg.Schemas.As(r.caller) }

// registryError gives an error of the registry the HTTP status that the console's API has for it.
func registryError(err error) error {
	if errors.Is(err, schema.ErrNotFound) {
		return access.Errorf(http.StatusNotFound, "%v", err)
	}
	// The registry's error codes are an HTTP status followed by two digits, such as 42201.
	if rejection, ok := errors.AsType[*registrywire.Error](err); ok && rejection.Code/100 == http.StatusUnprocessableEntity {
		return badRequest("%v", err)
	}
	if errors.Is(err, registry.ErrUnavailable) || errors.Is(err, registry.ErrFeatureLevel) {
		return access.Errorf(http.StatusServiceUnavailable, "%v", err)
	}
	return err
}

func listSubjects(r *request) (any, error) {
	latest, err := r.registry().Subjects(r.ctx, "", liveOnly)
	if err != nil {
		return nil, registryError(err)
	}
	latest = slices.DeleteFunc(latest, func(v registrywire.Version) bool { return !r.query.matchesSearch(v.Subject) })
	result := mapPage(paginate(&r.query, latest), func(v registrywire.Version) subjectSummary {
		summary, err := summarizeSubject(r, v.Subject)
		if err != nil {
			r.warn("subject %q: %v", v.Subject, err)
		}
		return summary
	})
	// Drop the subjects whose summaries failed.
	result.Items = slices.DeleteFunc(result.Items, func(s subjectSummary) bool { return s.Name == "" })
	return result, nil
}

func summarizeSubject(r *request, name string) (subjectSummary, error) {
	client := r.registry()
	latest, err := client.Version(r.ctx, name, schema.LatestVersion, liveOnly)
	if err != nil {
		return subjectSummary{}, err
	}
	versions, err := client.Versions(r.ctx, name, liveOnly)
	if err != nil {
		return subjectSummary{}, err
	}
	settings, err := client.Settings(r.ctx, name)
	if err != nil {
		return subjectSummary{}, err
	}
	summary := subjectSummary{
		Name:             name,
		Format:           latest.Schema.Format,
		Compatibility:    settings.Compatibility,
		OwnCompatibility: settings.Own.Option(registry.OptionCompatibility) != "",
		Mode:             settings.Mode,
	}
	for _, v := range versions {
		summary.Versions = append(summary.Versions, v.Version)
	}
	return summary, nil
}

func (q *query) subjectParam() string {
	if q.Get("name") == "" {
		q.reject("name: want a subject")
	}
	return q.Get("name")
}

func (q *query) versionParam(name string) int32 {
	return int32(q.intParam(name, schema.LatestVersion, 1, math.MaxInt32))
}

// getSubject returns a subject with the version that the query selects, by default the latest.
func getSubject(r *request) (any, error) {
	name, version := r.query.subjectParam(), r.query.versionParam("version")
	summary, err := summarizeSubject(r, name)
	if err != nil {
		return nil, registryError(err)
	}
	found, err := r.registry().Version(r.ctx, name, version, liveOnly)
	if err != nil {
		return nil, registryError(err)
	}
	referrers, err := r.registry().ReferencedBy(r.ctx, name, found.Version.Version)
	if err != nil {
		return nil, registryError(err)
	}
	if len(referrers) > maxReferrers {
		r.warn("only %d of the %d schemas that reference this version are listed", maxReferrers, len(referrers))
		referrers = referrers[:maxReferrers]
	}
	uses, err := liveUses(r, referrers...)
	return subjectDetail{summary, found.Version.Version, viewSchema(found.Schema), uses}, registryError(err)
}

// liveUses returns the versions that have one of the schemas, are not deleted, and are visible to the caller.
func liveUses(r *request, ids ...schema.ID) ([]subjectVersion, error) {
	uses := []subjectVersion{}
	for _, id := range ids {
		versions, err := r.registry().VisibleUses(r.ctx, id)
		if err != nil {
			return nil, err
		}
		for _, v := range versions {
			if !v.Deleted {
				uses = append(uses, subjectVersion{v.Subject, v.Version})
			}
		}
	}
	return uses, nil
}

type schemaDetail struct {
	schemaView
	Versions []subjectVersion `json:"versions"`
}

func getSchema(r *request) (any, error) {
	id, err := strconv.ParseUint(r.pathValue("id"), 10, 31)
	if err != nil {
		return nil, access.Errorf(http.StatusNotFound, "%q is not a schema id", r.pathValue("id"))
	}
	found, err := r.registry().Schema(r.ctx, schema.ID(id))
	if err != nil {
		return nil, registryError(err)
	}
	uses, err := liveUses(r, found.ID)
	return schemaDetail{viewSchema(found), uses}, registryError(err)
}

// registeredVersion returns a parsed version of a subject that the caller may read. Version 0 is the latest.
func (r *request) registeredVersion(subject string, version int32) (*serde.Registered, error) {
	if version == 0 {
		version = schema.LatestVersion
	}
	if err := r.registry().RequireRead(subject); err != nil {
		return nil, err
	}
	registered, err := r.cfg.Schemas.Codec().In(schema.Readable).ByVersion(r.ctx, subject, version)
	return registered, registryError(err)
}

type comparison struct {
	// Backward has the reasons why a reader with the version "to" cannot read the data of "from".
	Backward []incompatibility `json:"backward"`
	Forward  []incompatibility `json:"forward"`
}

type incompatibility struct {
	Path   string `json:"path"`
	Reason string `json:"reason"`
}

// compareVersions checks the compatibility of two versions in both directions, whatever the subject's level.
func compareVersions(r *request) (any, error) {
	name := r.query.subjectParam()
	from, err := r.registeredVersion(name, r.query.versionParam("from"))
	if err != nil {
		return nil, err
	}
	to, err := r.registeredVersion(name, r.query.versionParam("to"))
	if err != nil {
		return nil, err
	}
	if from.Format != to.Format {
		reasons := []incompatibility{{Reason: "the versions have different formats"}}
		return comparison{Backward: reasons, Forward: reasons}, nil
	}
	var parsed [2]schema.Schema
	for i, version := range []*serde.Registered{from, to} {
		parsed[i], err = buffers.Keep(r.hold, func() (schema.Schema, int, error) {
			p, err := version.Stored.LoadContext(r.ctx)
			return p.Schema, p.SizeBytes, err
		})
		if err != nil {
			return nil, err
		}
	}
	return comparison{Backward: checkReads(r, parsed[1], parsed[0]), Forward: checkReads(r, parsed[0], parsed[1])}, nil
}

func checkReads(r *request, reader, writer schema.Schema) []incompatibility {
	reasons := []incompatibility{}
	for i, found := range reader.CheckReads(writer) {
		if i == maxIncompatibilities {
			r.warn("only the first %d incompatibilities are listed", maxIncompatibilities)
			break
		}
		reasons = append(reasons, incompatibility{found.Path, found.Reason})
	}
	return reasons
}
