package schemacmd

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
)

// importer applies the plan of `pawl schema import` to the target registry. A scope is a subject or the whole
// registry (registryclient.Global), each of which may have a config and a mode.
type importer struct {
	source   *snapshot
	target   *registryclient.Client
	progress func(text string)
	// rejected has the target's reason for each item that it would not accept; see plan.remaining.
	rejected map[string]string
}

// apply writes the plan p. before is the snapshot of the target from which p was made. The target is in IMPORT mode
// meanwhile, so that no client takes an id that the source has. An item (a version, deletion, config or mode) that the
// target rejects does not stop the others.
func (m *importer) apply(ctx context.Context, p *plan, before *snapshot) error {
	written := p.subjectsWritten()
	changedModes, err := m.enterImportMode(ctx, written, before)
	if err != nil {
		return err
	}
	if err := m.writeVersions(ctx, p); err != nil {
		return err
	}
	if err := m.writeConfigs(ctx, written, before); err != nil {
		return err
	}
	return m.writeModes(ctx, slices.Concat(p.modes, changedModes))
}

// enterImportMode puts the subjects to be written in IMPORT mode, and returns the scopes whose mode it has changed.
func (m *importer) enterImportMode(ctx context.Context, written []string, before *snapshot) (changed []string, err error) {
	if len(written) == 0 {
		return nil, nil
	}
	const force = true
	// force allows IMPORT mode even if the target already has schemas.
	if err := m.target.SetMode(ctx, registryclient.Global, importMode, force); err != nil {
		return nil, err
	}
	changed = append(changed, registryclient.Global)
	// Remove the subjects' own modes, which would override the global one.
	for _, subject := range written {
		if subject != registryclient.Global && before.scopes[subject].mode != "" {
			if err := m.target.SetMode(ctx, subject, "", !force); err != nil {
				return nil, err
			}
			changed = append(changed, subject)
		}
	}
	return changed, nil
}

// writeConfigs gives the written scopes the source's configs.
func (m *importer) writeConfigs(ctx context.Context, written []string, before *snapshot) error {
	for _, subject := range written {
		// Deleting a subject's last version may have removed its config, so an equal one is written too.
		settings := m.source.scopes[subject].settings
		if len(settings) == 0 && len(before.scopes[subject].settings) == 0 {
			continue
		}
		if err := m.tolerate(configItem(subject), replaceSettings(ctx, m.target, subject, settings)); err != nil {
			return err
		}
	}
	return nil
}

// writeModes gives the scopes the source's modes. The global mode sorts first, and is set last.
func (m *importer) writeModes(ctx context.Context, scopes []string) error {
	const force = true
	slices.Sort(scopes)
	for _, subject := range slices.Backward(slices.Compact(scopes)) {
		err := m.target.SetMode(ctx, subject, m.source.scopes[subject].mode, force)
		if err := m.tolerate(modeItem(subject), err); err != nil {
			return err
		}
	}
	return nil
}

func (m *importer) writeVersions(ctx context.Context, p *plan) error {
	const normalize, permanent = false, false
	for i, v := range p.register {
		m.progress(fmt.Sprintf("copying version %d of %d", i+1, len(p.register)))
		s := v.Schema
		s.Subject = "" // the path has it
		_, err := m.target.Register(ctx, v.Subject, s, normalize)
		if err := m.tolerate(v.key().String(), err); err != nil {
			return err
		}
	}
	for _, v := range p.delete {
		if err := m.tolerate(deletionItem(v), m.target.Delete(ctx, v.Subject, v.Version, permanent)); err != nil {
			return err
		}
	}
	return nil
}

// tolerate records an error that concerns only one item, and returns any other.
func (m *importer) tolerate(item string, err error) error {
	concernsItem := registryclient.HasStatus(err, http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity)
	if concernsItem || registryclient.IsNotFound(err) {
		m.rejected[item] = err.Error()
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s: %w", item, err)
	}
	return nil
}
