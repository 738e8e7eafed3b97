package schemastore

// This file changes the settings of a subject or of the whole registry (rw.Global). The settings are a mode, such as
// READONLY or IMPORT, and config options, such as the compatibility level. Each operation returns the previous settings
// in res.State, whose field Own has those that are set on the request's subject itself.

import (
	"cmp"
	"slices"
	"strings"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
)

// setConfig sets the request's options and keeps the others. An empty value removes an option.
func (s *store) setConfig(req *rw.Request, res *result) error {
	res.State = s.settingsOf(req.Subject)
	if err := cmp.Or(res.State.CheckWritable(), rw.Settings{Subject: req.Subject, Config: req.Config}.Check()); err != nil {
		return err
	}
	next := res.State.Own
	next.Config = slices.Clone(next.Config)
	for _, option := range req.Config {
		next.Config = slices.DeleteFunc(next.Config, func(old rw.Option) bool { return old.Name == option.Name })
		if option.Value != "" {
			next.Config = append(next.Config, option)
		}
	}
	slices.SortStableFunc(next.Config, func(a, b rw.Option) int { return strings.Compare(a.Name, b.Name) })
	return s.writeSettings(next, res)
}

// deleteConfig removes all options and keeps the mode. A subject without options is reported as not found.
func (s *store) deleteConfig(req *rw.Request, res *result) error {
	res.State = s.settingsOf(req.Subject)
	next := res.State.Own
	if err := res.State.CheckWritable(); err != nil {
		return err
	}
	if req.Subject != rw.Global && len(next.Config) == 0 {
		return rw.NoSuchSubject(req.Subject)
	}
	next.Config = nil
	return s.writeSettings(next, res)
}

// setMode sets the mode, or removes it if req.Mode is empty. Entering import mode needs req.Force if the subject, or
// for rw.Global any subject, has a version that is not soft-deleted.
func (s *store) setMode(req *rw.Request, res *result) error {
	res.State = s.settingsOf(req.Subject)
	next := res.State.Own
	if req.Subject != rw.Global && req.Mode == "" && next.Mode == "" {
		return rw.NoSuchSubject(req.Subject)
	}
	if req.Mode == rw.Import && !req.Force && res.State.Mode() != rw.Import {
		inScope := func(v rw.Version) bool { return req.Subject == rw.Global || v.Subject == req.Subject }
		if _, found := first(s.versions.from(rw.Version{Subject: req.Subject}, inScope), isLive); found {
			return rw.Errorf(rw.NotPermitted, "Cannot import since found existing subjects; set force=true to import anyway")
		}
	}
	next.Mode = req.Mode
	return s.writeSettings(next, res)
}

// writeSettings adds to res the record that stores next, unless next equals the previous settings. It fails if the
// settings grow and the registry is full. After an error the records in res are discarded.
func (s *store) writeSettings(next rw.Settings, res *result) error {
	old := res.State.Own
	if err := next.Check(); err != nil || next.Equal(old) {
		return err
	}
	res.write(settingsRecord(next))
	isNew := old.Mode == "" && len(old.Config) == 0
	if next.Size() > old.Size() || isNew {
		return s.checkRoom(next.Size())
	}
	return nil
}
