package schemacmd

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
)

// importer applies a plan to the target.
type importer struct {
	source   *snapshot
	target   *registryclient.Client
	progress func(text string)
	// rejected has the target's reason for each item that it would not accept; see plan.remaining.
	rejected map[string]string
}

// apply writes the plan, which was made for the target's state before. The target is in IMPORT mode meanwhile,
// so that no client takes an id that the source has. An item that the target rejects does not stop the others.
func (m *importer) apply(ctx context.Context, p *plan, before *snapshot) error {
	modes := map[string]bool{} // the scopes whose mode is to be set at the end
	for _, subject := range p.modes {
		modes[subject] = true
	}
	written := p.subjectsWritten()
	if len(written) > 0 {
		modes[registryclient.Global] = true
		if err := m.target.SetMode(ctx, registryclient.Global, importMode, true); err != nil {
			return err
		}
	}
	// A subject's own mode would override that.
	for _, subject := range written {
		if subject != registryclient.Global && before.scopes[subject].mode != "" {
			modes[subject] = true
			if err := m.target.SetMode(ctx, subject, "", false); err != nil {
				return err
			}
		}
	}
	if err := m.writeVersions(ctx, p); err != nil {
		return err
	}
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
	// The global mode sorts first, and is set last.
	for _, subject := range slices.Backward(slices.Sorted(maps.Keys(modes))) {
		if err := m.tolerate(modeItem(subject), m.target.SetMode(ctx, subject, m.source.scopes[subject].mode, true)); err != nil {
			return err
		}
	}
	return nil
}

func (m *importer) writeVersions(ctx context.Context, p *plan) error {
	for i, v := range p.register {
		m.progress(fmt.Sprintf("copying version %d of %d", i+1, len(p.register)))
		s := v.Schema
		s.Subject = "" // the path has it
		_, err := m.target.Register(ctx, v.Subject, s, false)
		if err := m.tolerate(v.key().String(), err); err != nil {
			return err
		}
	}
	for _, v := range p.delete {
		if err := m.tolerate(deletionItem(v), m.target.Delete(ctx, v.Subject, v.Version, false)); err != nil {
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
