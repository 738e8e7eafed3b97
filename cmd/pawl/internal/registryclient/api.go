package registryclient

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// Schema is a schema as the API has it. Requests and responses omit the fields that do not apply.
type Schema struct {
	Subject    string         `json:"subject,omitempty"`
	Version    int32          `json:"version,omitempty"`
	ID         schema.ID      `json:"id,omitempty"`
	GUID       string         `json:"guid,omitempty"`
	Type       schema.Format  `json:"schemaType,omitempty"` // see Format
	Text       string         `json:"schema"`
	References []Reference    `json:"references,omitempty"`
	Metadata   map[string]any `json:"metadata,omitempty"`
	RuleSet    map[string]any `json:"ruleSet,omitempty"`
}

// Format returns Type, which is absent for Avro.
func (s Schema) Format() schema.Format { return cmp.Or(s.Type, schema.Avro) }

// Reference gives a name in a schema's text to a registered version.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// Settings is the config of a subject or of the registry, by the keys of a response.
type Settings map[string]any

// LevelKey is the compatibility level in Settings.
const LevelKey = "compatibilityLevel"

// Global in place of a subject selects the config or mode of the whole registry.
const Global = ""

// segment returns a subject as a segment of a path, or nothing for Global.
func segment(subject string) string {
	switch subject {
	case Global:
		return ""
	case ".", "..": // servers would resolve these
		return "/" + strings.Repeat("%2E", len(subject))
	}
	return "/" + url.PathEscape(subject)
}

func versionsPath(subject string) string { return "/subjects" + segment(subject) + "/versions" }

func versionPath(subject string, version int32) string {
	if version == schema.LatestVersion {
		return versionsPath(subject) + "/latest"
	}
	return fmt.Sprintf("%s/%d", versionsPath(subject), version)
}

func query(name string, value bool) string { return "?" + name + "=" + strconv.FormatBool(value) }

func request[T any](ctx context.Context, c *Client, method, path string, body any) (result T, err error) {
	err = c.do(ctx, method, path, body, &result)
	return result, err
}

// Subjects returns the subjects in order, with the soft-deleted ones if deleted is set.
func (c *Client) Subjects(ctx context.Context, deleted bool) ([]string, error) {
	subjects, err := request[[]string](ctx, c, http.MethodGet, "/subjects"+query("deleted", deleted), nil)
	slices.Sort(subjects)
	return subjects, err
}

// Contexts returns the names of the contexts. The default one is ".".
func (c *Client) Contexts(ctx context.Context) ([]string, error) {
	return request[[]string](ctx, c, http.MethodGet, "/contexts", nil)
}

// Versions returns all versions of a subject in order, and those of them that are not soft-deleted.
func (c *Client) Versions(ctx context.Context, subject string) (all, live []int32, err error) {
	all, err = request[[]int32](ctx, c, http.MethodGet, versionsPath(subject)+query("deleted", true), nil)
	if err != nil {
		return nil, nil, err
	}
	live, err = request[[]int32](ctx, c, http.MethodGet, versionsPath(subject), nil)
	if err != nil && !IsNotFound(err) {
		return nil, nil, err
	}
	slices.Sort(all)
	slices.Sort(live)
	return all, live, nil
}

// Version returns a version of a subject. It finds a soft-deleted one only if deleted is set.
func (c *Client) Version(ctx context.Context, subject string, version int32, deleted bool) (Schema, error) {
	return request[Schema](ctx, c, http.MethodGet, versionPath(subject, version)+query("deleted", deleted), nil)
}

// LatestVersions returns a page of the latest live versions of the subjects with a prefix.
func (c *Client) LatestVersions(ctx context.Context, prefix string, offset, limit int) ([]Schema, error) {
	path := fmt.Sprintf("/schemas?latestOnly=true&subjectPrefix=%s&offset=%d&limit=%d", url.QueryEscape(prefix), offset, limit)
	return request[[]Schema](ctx, c, http.MethodGet, path, nil)
}

// SchemaByID returns the schema with an id.
func (c *Client) SchemaByID(ctx context.Context, id schema.ID) (Schema, error) {
	s, err := request[Schema](ctx, c, http.MethodGet, fmt.Sprintf("/schemas/ids/%d", id), nil)
	s.ID = id
	return s, err
}

// MaxID returns the highest id that the registry has issued, or 0 if it does not say. known is the id of any
// schema that the caller may read.
func (c *Client) MaxID(ctx context.Context, known schema.ID) (schema.ID, error) {
	body, err := request[struct{ MaxID schema.ID }](ctx, c, http.MethodGet, fmt.Sprintf("/schemas/ids/%d", known)+query("fetchMaxId", true), nil)
	return body.MaxID, err
}

// SchemaByGUID returns the schema with a GUID. A registry may omit its id.
func (c *Client) SchemaByGUID(ctx context.Context, guid string) (Schema, error) {
	return request[Schema](ctx, c, http.MethodGet, "/schemas/guids"+segment(guid), nil)
}

// Register adds s to a subject, unless it is there, and returns its id. In IMPORT mode s has an id and a version.
func (c *Client) Register(ctx context.Context, subject string, s Schema, normalize bool) (schema.ID, error) {
	registered, err := request[Schema](ctx, c, http.MethodPost, versionsPath(subject)+normalizeQuery(normalize), s)
	return registered.ID, err
}

// Lookup returns the version of a subject that has s.
func (c *Client) Lookup(ctx context.Context, subject string, s Schema, normalize bool) (Schema, error) {
	return request[Schema](ctx, c, http.MethodPost, "/subjects"+segment(subject)+normalizeQuery(normalize), s)
}

// normalizeQuery is empty for false, which leaves the choice to the subject's config.
func normalizeQuery(normalize bool) string {
	if normalize {
		return query("normalize", true)
	}
	return ""
}

// Verdict is the result of a compatibility check.
type Verdict struct {
	Compatible bool     `json:"is_compatible"`
	Messages   []string `json:"messages"`
}

// Check compares s with one version of a subject, or for version 0 with those that a registration would.
func (c *Client) Check(ctx context.Context, subject string, version int32, s Schema, normalize bool) (Verdict, error) {
	path := versionsPath(subject)
	if version != 0 {
		path = versionPath(subject, version)
	}
	path += query("verbose", true) + strings.Replace(normalizeQuery(normalize), "?", "&", 1)
	return request[Verdict](ctx, c, http.MethodPost, "/compatibility"+path, s)
}

// Delete deletes a version, or for version 0 the subject. A permanent delete must follow a soft one. Delete
// succeeds if there is nothing to delete, since a retry cannot tell that from its own effect.
func (c *Client) Delete(ctx context.Context, subject string, version int32, permanent bool) error {
	path := "/subjects" + segment(subject)
	if version != 0 {
		path = versionPath(subject, version)
	}
	err := c.do(ctx, http.MethodDelete, path+query("permanent", permanent), nil, nil)
	if IsNotFound(err) || HasCode(err, SubjectSoftDeleted, VersionSoftDeleted) {
		return nil
	}
	return err
}

// Settings returns a subject's own config, which may be empty, or the Global one.
func (c *Client) Settings(ctx context.Context, subject string) (Settings, error) {
	settings, err := request[Settings](ctx, c, http.MethodGet, "/config"+segment(subject)+query("defaultToGlobal", false), nil)
	maps.DeleteFunc(settings, func(_ string, value any) bool { return value == nil })
	return settings, ignoreUnset(err)
}

// EffectiveLevel returns the compatibility level that applies to a subject. It needs no permission on the global config.
func (c *Client) EffectiveLevel(ctx context.Context, subject string) (string, error) {
	settings, err := request[Settings](ctx, c, http.MethodGet, "/config"+segment(subject)+query("defaultToGlobal", true), nil)
	level, _ := settings[LevelKey].(string)
	return level, err
}

// UpdateSettings sets some keys of a config, and keeps the others.
func (c *Client) UpdateSettings(ctx context.Context, subject string, settings Settings) error {
	body := maps.Clone(settings)
	if level, ok := body[LevelKey]; ok {
		delete(body, LevelKey)
		body["compatibility"] = level
	}
	return c.do(ctx, http.MethodPut, "/config"+segment(subject), body, nil)
}

// DeleteSettings removes a subject's config, or restores the default of the Global one.
func (c *Client) DeleteSettings(ctx context.Context, subject string) error {
	return ignoreUnset(c.do(ctx, http.MethodDelete, "/config"+segment(subject), nil, nil))
}

type modeBody struct {
	Mode string `json:"mode"`
}

// Mode returns a subject's own mode, which may be empty, or the Global one.
func (c *Client) Mode(ctx context.Context, subject string) (string, error) {
	body, err := request[modeBody](ctx, c, http.MethodGet, "/mode"+segment(subject)+query("defaultToGlobal", false), nil)
	return body.Mode, ignoreUnset(err)
}

// EffectiveMode is like EffectiveLevel, for the mode.
func (c *Client) EffectiveMode(ctx context.Context, subject string) (string, error) {
	body, err := request[modeBody](ctx, c, http.MethodGet, "/mode"+segment(subject)+query("defaultToGlobal", true), nil)
	return body.Mode, err
}

// SetMode sets a mode, or removes a subject's if mode is empty. force allows IMPORT although schemas exist.
func (c *Client) SetMode(ctx context.Context, subject, mode string, force bool) error {
	if mode == "" {
		return ignoreUnset(c.do(ctx, http.MethodDelete, "/mode"+segment(subject), nil, nil))
	}
	return c.do(ctx, http.MethodPut, "/mode"+segment(subject)+query("force", force), modeBody{mode}, nil)
}

// ignoreUnset drops the errors with which registries say that a subject has no config or mode of its own.
func ignoreUnset(err error) error {
	if HasCode(err, SubjectNotFound, ConfigNotFound, ModeNotFound) {
		return nil
	}
	return err
}
