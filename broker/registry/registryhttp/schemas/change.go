package schemas

// This file has the methods that submit a schema or change the registry. A View is the registry as one caller may use
// it: each method checks the caller's ACLs, calls registry.Client, and writes any change to the audit log. The
// permissions of a subject are those of its topic.
//
// Two helpers wrap those calls. The function result adds the HTTP status to an error, and withParser also limits how
// many operations parse schemas at a time.

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/registry"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
)

func (v *View) audit(subject, detail string, err error) {
	if subject == rw.Global {
		v.caller.AuditChange("CLUSTER", "kafka-cluster", detail, err)
	} else {
		v.caller.AuditChange("SUBJECT", subject, detail, err)
	}
}

// requireSubmission returns an error unless the caller may perform op on the subject, and may read every subject that
// the schema references.
func (v *View) requireSubmission(op kmsg.ACLOperation, subject string, content rw.Content) error {
	err := v.require(op, subject)
	for _, r := range content.References {
		err = cmp.Or(err, v.RequireRead(r.Subject))
	}
	return err
}

// Lookup returns the newest version of a subject that has the submitted schema. If deleted is set, soft-deleted
// versions count too.
func (v *View) Lookup(ctx context.Context, s registry.Submission, deleted bool) (registry.Registered, error) {
	if err := v.requireSubmission(kmsg.ACLOperationDescribe, s.Subject, s.Content); err != nil {
		return registry.Registered{}, err
	}
	return withParser(ctx, v, func() (registry.Registered, error) { return v.client.Lookup(ctx, s, deleted) })
}

// Check returns the reasons why the submitted schema is incompatible with a version of its subject. version may be
// schema.LatestVersion or registry.AllVersions.
func (v *View) Check(ctx context.Context, s registry.Submission, version int32) ([]string, error) {
	if err := v.requireSubmission(kmsg.ACLOperationDescribe, s.Subject, s.Content); err != nil {
		return nil, err
	}
	return withParser(ctx, v, func() ([]string, error) { return v.client.Check(ctx, s, version) })
}

// Register adds a schema to a subject, and needs WRITE. If the subject has the schema already, nothing is audited.
func (v *View) Register(ctx context.Context, s registry.Submission) (registry.Registered, error) {
	if err := v.requireSubmission(kmsg.ACLOperationWrite, s.Subject, s.Content); err != nil {
		return registry.Registered{}, err
	}
	return withParser(ctx, v, func() (registry.Registered, error) {
		found, wrote, err := v.client.Register(ctx, s)
		if err != nil {
			v.audit(s.Subject, "register", err)
		} else if wrote {
			v.audit(s.Subject, fmt.Sprintf("register version=%d id=%d", found.Version.Version, found.Schema.ID), nil)
		}
		return found, err
	})
}

// Import adds a schema under the id that it has. It needs WRITE, and ALTER_CONFIGS on the cluster because
// all subjects share the ids.
func (v *View) Import(ctx context.Context, subject string, version int32, s rw.Schema) (registry.Registered, error) {
	subjectErr := v.requireSubmission(kmsg.ACLOperationWrite, subject, s.Content)
	clusterErr := v.caller.RequireCluster(kmsg.ACLOperationAlterConfigs)
	if err := cmp.Or(subjectErr, clusterErr); err != nil {
		return registry.Registered{}, err
	}
	imported, err := withParser(ctx, v, func() (registry.Registered, error) { return v.client.Import(ctx, subject, version, s) })
	v.audit(subject, fmt.Sprintf("import version=%d id=%d", cmp.Or(imported.Version.Version, version), s.ID), err)
	return imported, err
}

// DeleteVersion deletes one version of a subject, and returns its number. It needs DELETE.
func (v *View) DeleteVersion(ctx context.Context, subject string, version int32, permanent bool) (int32, error) {
	if err := v.require(kmsg.ACLOperationDelete, subject); err != nil {
		return 0, err
	}
	deleted, err := result(v.client.DeleteVersion(ctx, subject, version, permanent))
	v.audit(subject, fmt.Sprintf("delete version=%d permanent=%t", cmp.Or(deleted, version), permanent), err)
	return deleted, err
}

// DeleteSubject deletes the versions of a subject, and returns them. It needs DELETE.
func (v *View) DeleteSubject(ctx context.Context, subject string, permanent bool) ([]rw.Version, error) {
	if err := v.require(kmsg.ACLOperationDelete, subject); err != nil {
		return nil, err
	}
	deleted, err := result(v.client.DeleteSubject(ctx, subject, permanent))
	v.audit(subject, fmt.Sprintf("delete permanent=%t", permanent), err)
	return deleted, err
}

// changeSettings authorizes, runs and audits a change. It needs ALTER_CONFIGS on the subject's topic, or for
// the global settings on the cluster.
func (v *View) changeSettings(subject, detail string, change func() (registry.Settings, error)) (registry.Settings, error) {
	err := v.require(kmsg.ACLOperationAlterConfigs, subject)
	if subject == rw.Global {
		err = v.caller.RequireCluster(kmsg.ACLOperationAlterConfigs)
	}
	if err != nil {
		return registry.Settings{}, err
	}
	former, err := result(change())
	v.audit(subject, detail, err)
	return former, err
}

// SetConfig sets options, such as the compatibility level, of a subject or of rw.Global.
func (v *View) SetConfig(ctx context.Context, subject string, options ...rw.Option) error {
	detail := "set"
	for _, o := range options {
		if o.Name == registry.OptionDefaultMetadata || o.Name == registry.OptionOverrideMetadata {
			o.Value = "..." // metadata can have sensitive properties
		}
		detail += fmt.Sprintf(" %s=%s", o.Name, o.Value)
	}
	_, err := v.changeSettings(subject, detail, func() (registry.Settings, error) {
		return registry.Settings{}, v.client.SetConfig(ctx, subject, options...)
	})
	return err
}

// DeleteConfig removes all options, and returns the former settings.
func (v *View) DeleteConfig(ctx context.Context, subject string) (registry.Settings, error) {
	return v.changeSettings(subject, "delete config", func() (registry.Settings, error) { return v.client.DeleteConfig(ctx, subject) })
}

// SetMode sets or removes the mode, and returns the former settings.
func (v *View) SetMode(ctx context.Context, subject string, mode rw.Mode, force bool) (registry.Settings, error) {
	return v.changeSettings(subject, "set mode="+string(mode), func() (registry.Settings, error) {
		return v.client.SetMode(ctx, subject, mode, force)
	})
}

// Dealias returns the subject for which a subject is an alias, or else the subject itself. Any use of the result is
// authorized as usual.
func (v *View) Dealias(ctx context.Context, subject string) (string, error) {
	if err := v.RequireRead(subject); err != nil {
		return "", err
	}
	s, err := result(v.client.Settings(ctx, subject))
	return cmp.Or(s.Own.Option(registry.OptionAlias), subject), err
}
