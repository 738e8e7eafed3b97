package schemas

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/registry"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
)

// View is the registry as one caller may use it. Each method checks the caller's ACLs and calls its counterpart in
// registry.Client. Reading a subject needs DESCRIBE on its topic, and lists omit the other subjects.
//
// Errors have an HTTP status. withStatus adds it to an error of the client, and result does so for a (value, error)
// pair.
type View struct {
	service *Service
	client  *registry.Client
	caller  access.Caller
}

// As returns the view of a caller. Only a caller that may configure the whole registry may fill it.
func (s *Service) As(caller access.Caller) *View {
	client := s.client
	if !caller.Allowed(kmsg.ACLOperationAlterConfigs, kmsg.ACLResourceTypeCluster, "kafka-cluster") {
		client.User = caller.Principal
	}
	return &View{s, &client, caller}
}

// topicOf returns the topic whose ACLs apply to a subject.
func topicOf(subject string) string {
	for _, suffix := range []string{"-key", "-value"} {
		if topic, ok := strings.CutSuffix(subject, suffix); ok && topic != "" {
			return topic
		}
	}
	return subject
}

func (v *View) require(op kmsg.ACLOperation, subject string) error {
	return v.caller.Require(op, kmsg.ACLResourceTypeTopic, topicOf(subject))
}

// RequireRead returns an error unless the caller may read a subject.
func (v *View) RequireRead(subject string) error {
	return v.require(kmsg.ACLOperationDescribe, subject)
}

func (v *View) isHidden(version rw.Version) bool {
	return !v.caller.Allowed(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, topicOf(version.Subject))
}

// visible takes the results of a list call, and removes the versions that the caller may not read.
func (v *View) visible(versions []rw.Version, err error) ([]rw.Version, error) {
	return result(slices.DeleteFunc(versions, v.isHidden), err)
}

// requireID returns an error unless the caller may read at least one subject that uses the schema id.
func (v *View) requireID(ctx context.Context, id schema.ID) error {
	readable, err := v.client.HasUse(ctx, id, func(use rw.Version) bool { return !v.isHidden(use) })
	if err != nil || readable {
		return withStatus(err)
	}
	return v.caller.Deny(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, "%s needs DESCRIBE on the topic of a subject that has schema %d",
		v.caller.Principal, id)
}

// Subjects returns the latest version of each subject that begins with prefix.
func (v *View) Subjects(ctx context.Context, prefix string, deleted bool) ([]rw.Version, error) {
	return v.visible(v.client.Subjects(ctx, prefix, deleted))
}

// ListVersions returns all versions of the subjects that begin with prefix.
func (v *View) ListVersions(ctx context.Context, prefix string) ([]rw.Version, error) {
	return v.visible(v.client.ListVersions(ctx, prefix))
}

// EachSchema calls visit with the schema of each version. It checks no permission, so versions must come from one of
// the view's lists.
func (v *View) EachSchema(ctx context.Context, versions []rw.Version, visit func(registry.Registered) error) error {
	ids := make([]schema.ID, len(versions))
	for i, version := range versions {
		ids[i] = version.ID
	}
	return withStatus(v.client.EachSchema(ctx, ids, func(i int, s rw.Schema) error {
		return visit(registry.Registered{Version: versions[i], Schema: s})
	}))
}

// Versions returns the versions of a subject.
func (v *View) Versions(ctx context.Context, subject string, deleted bool) ([]rw.Version, error) {
	if err := v.RequireRead(subject); err != nil {
		return nil, err
	}
	return result(v.client.Versions(ctx, subject, deleted))
}

// Version returns one version of a subject.
func (v *View) Version(ctx context.Context, subject string, version int32, deleted bool) (registry.Registered, error) {
	if err := v.RequireRead(subject); err != nil {
		return registry.Registered{}, err
	}
	return result(v.client.Version(ctx, subject, version, deleted))
}

// LatestWithMetadata returns the newest version of a subject whose metadata has all of the properties.
func (v *View) LatestWithMetadata(ctx context.Context, subject string, properties []rw.Option, deleted bool) (registry.Registered, error) {
	if err := v.RequireRead(subject); err != nil {
		return registry.Registered{}, err
	}
	return result(v.client.LatestWithMetadata(ctx, subject, properties, deleted))
}

// ReferencedBy returns the ids of the schemas that reference a version.
func (v *View) ReferencedBy(ctx context.Context, subject string, version int32) ([]schema.ID, error) {
	if err := v.RequireRead(subject); err != nil {
		return nil, err
	}
	return result(v.client.ReferencedBy(ctx, subject, version))
}

// Schema returns the schema with an id.
func (v *View) Schema(ctx context.Context, id schema.ID) (rw.Schema, error) {
	if err := v.requireID(ctx, id); err != nil {
		return rw.Schema{}, err
	}
	return result(v.client.Schema(ctx, id))
}

// MaxID returns the highest id that has ever been used. It needs no permission.
func (v *View) MaxID(ctx context.Context) (schema.ID, error) { return result(v.client.MaxID(ctx)) }

// SchemaByGUID returns the schema with a GUID.
func (v *View) SchemaByGUID(ctx context.Context, guid schema.GUID) (rw.Schema, error) {
	s, err := result(v.client.SchemaByGUID(ctx, guid))
	if err == nil {
		err = v.requireID(ctx, s.ID)
	}
	if err != nil {
		return rw.Schema{}, err
	}
	return s, nil
}

// Uses returns the versions that use the schema id. It denies a caller that may read none of them.
func (v *View) Uses(ctx context.Context, id schema.ID) ([]rw.Version, error) {
	if err := v.requireID(ctx, id); err != nil {
		return nil, err
	}
	return v.VisibleUses(ctx, id)
}

// VisibleUses is like Uses, but returns no versions instead of a denial.
func (v *View) VisibleUses(ctx context.Context, id schema.ID) ([]rw.Version, error) {
	return v.visible(v.client.Uses(ctx, id))
}

// Settings returns the settings of a subject. The global ones need DESCRIBE_CONFIGS on the cluster.
func (v *View) Settings(ctx context.Context, subject string) (registry.Settings, error) {
	err := v.RequireRead(subject)
	if subject == rw.Global {
		err = v.caller.RequireCluster(kmsg.ACLOperationDescribeConfigs)
	}
	if err != nil {
		return registry.Settings{}, err
	}
	return result(v.client.Settings(ctx, subject))
}

// Serialized converts a Protobuf schema to a file descriptor in base64. For other formats it returns the text
// unchanged. It checks no permission, so content must come from this view.
func (v *View) Serialized(ctx context.Context, content rw.Content) (string, error) {
	if content.Format != schema.Protobuf {
		return content.Text, nil
	}
	// withParser limits how many requests parse schemas at once.
	return withParser(ctx, v, func() (string, error) {
		parsed, err := v.client.ParseStored(ctx, content)
		if err != nil {
			return "", err
		}
		return parsed.(interface{ Serialized() string }).Serialized(), nil
	})
}

// ByID implements schema.Resolver. Permission for a schema extends to its imports.
func (v *View) ByID(ctx context.Context, id schema.ID) (schema.Source, error) {
	if err := v.requireID(ctx, id); err != nil {
		return schema.Source{}, err
	}
	return result(v.client.ByID(ctx, id))
}

// ByGUID implements schema.Resolver.
func (v *View) ByGUID(ctx context.Context, guid schema.GUID) (schema.ID, schema.Source, error) {
	s, err := v.SchemaByGUID(ctx, guid)
	if err != nil {
		return 0, schema.Source{}, err
	}
	source, err := result(v.client.Source(ctx, s.Content))
	return s.ID, source, err
}

// ByVersion implements schema.Resolver.
func (v *View) ByVersion(ctx context.Context, subject string, version int32) (schema.ID, schema.Source, error) {
	if err := v.RequireRead(subject); err != nil {
		return 0, schema.Source{}, err
	}
	id, source, err := v.client.ByVersion(ctx, subject, version)
	return id, source, withStatus(err)
}
