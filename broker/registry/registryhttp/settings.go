package registryhttp

// This file has the routes below /config and /mode. Each applies to a scope: one subject, or the whole registry.
// The registry stores a configuration as a list of named options with string values.

import (
	"cmp"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/registry"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
)

// configBody is a configuration. PUT calls the level compatibility, and the other methods compatibilityLevel.
type configBody struct {
	Compatibility       *string         `json:"compatibility,omitempty"`
	CompatibilityLevel  registry.Level  `json:"compatibilityLevel,omitempty"`
	CompatibilityPolicy *string         `json:"compatibilityPolicy,omitempty"`
	Normalize           *bool           `json:"normalize,omitempty"`
	ValidateFields      *bool           `json:"validateFields,omitempty"`
	ValidateNewSchemas  *bool           `json:"validateNewSchemas,omitempty"`
	ExplicitMapEntries  *bool           `json:"explicitMapEntries,omitempty"`
	Alias               *string         `json:"alias,omitempty"`
	CompatibilityGroup  *string         `json:"compatibilityGroup,omitempty"`
	DefaultMetadata     json.RawMessage `json:"defaultMetadata,omitempty"`
	OverrideMetadata    json.RawMessage `json:"overrideMetadata,omitempty"`
}

type modeBody struct {
	Mode rw.Mode `json:"mode,omitempty"`
}

// options converts the fields that are set to the registry's options.
func (b configBody) options() (options []rw.Option) {
	add := func(name string, value *string) {
		if value != nil {
			options = append(options, rw.Option{Name: name, Value: *value})
		}
	}
	addBool := func(name string, value *bool) {
		if value != nil {
			add(name, new(strconv.FormatBool(*value)))
		}
	}
	addJSON := func(name string, value json.RawMessage) {
		if value != nil && string(value) != "null" {
			add(name, new(string(value)))
		}
	}
	if b.Compatibility != nil {
		add(registry.OptionCompatibility, new(strings.ToUpper(*b.Compatibility)))
	} else if b.CompatibilityLevel != "" {
		add(registry.OptionCompatibility, new(strings.ToUpper(string(b.CompatibilityLevel))))
	}
	if b.CompatibilityPolicy != nil {
		add(registry.OptionPolicy, new(strings.ToUpper(*b.CompatibilityPolicy)))
	}
	addBool(registry.OptionNormalize, b.Normalize)
	addBool(registry.OptionValidateFields, b.ValidateFields)
	addBool(registry.OptionValidateNew, b.ValidateNewSchemas)
	addBool(registry.OptionExplicitMapEntries, b.ExplicitMapEntries)
	add(registry.OptionAlias, b.Alias)
	add(registry.OptionGroup, b.CompatibilityGroup)
	addJSON(registry.OptionDefaultMetadata, b.DefaultMetadata)
	addJSON(registry.OptionOverrideMetadata, b.OverrideMetadata)
	return options
}

// configOf is the inverse of configBody.options. option returns the value of an option, or "" if it is not set.
func configOf(level registry.Level, option func(name string) string) configBody {
	b := configBody{
		CompatibilityLevel: level,
		DefaultMetadata:    json.RawMessage(option(registry.OptionDefaultMetadata)),
		OverrideMetadata:   json.RawMessage(option(registry.OptionOverrideMetadata)),
	}
	if value := option(registry.OptionNormalize); value != "" {
		b.Normalize = new(value == "true")
	}
	if value := option(registry.OptionValidateFields); value != "" {
		b.ValidateFields = new(value == "true")
	}
	if value := option(registry.OptionValidateNew); value != "" {
		b.ValidateNewSchemas = new(value == "true")
	}
	if value := option(registry.OptionExplicitMapEntries); value != "" {
		b.ExplicitMapEntries = new(value == "true")
	}
	if value := option(registry.OptionPolicy); value != "" {
		b.CompatibilityPolicy = &value
	}
	if value := option(registry.OptionAlias); value != "" {
		b.Alias = &value
	}
	if value := option(registry.OptionGroup); value != "" {
		b.CompatibilityGroup = &value
	}
	return b
}

// inherits reports whether a read wants the effective value rather than the subject's own.
func (r *request) inherits() bool { return r.scope() == rw.Global || r.flag("defaultToGlobal") }

func getConfig(r *request) (any, error) {
	s, err := r.view.Settings(r.ctx, r.scope())
	switch {
	case err != nil || r.inherits():
		return configOf(s.Compatibility, s.Option), err
	case len(s.Own.Config) == 0:
		return nil, coded(rw.ConfigNotSet, "Subject '%s' does not have subject-level compatibility configured", r.scope())
	}
	return configOf(registry.Level(s.Own.Option(registry.OptionCompatibility)), s.Own.Option), nil
}

func putConfig(r *request) (any, error) {
	var body configChange
	if err := r.decode(&body); err != nil {
		return nil, err
	}
	if len(body.unsupported) > 0 {
		return nil, coded(rw.InvalidConfig, "These settings are not supported: %.200s", strings.Join(body.unsupported, ", "))
	}
	if err := r.view.SetConfig(r.ctx, r.scope(), body.options()...); err != nil {
		return nil, err
	}
	// The response repeats the request, with the current level if the request has none. A failure to read that
	// level is no error, since ALTER_CONFIGS alone does not allow reading a subject's settings.
	s, readErr := r.view.Settings(r.ctx, r.scope())
	response := body.configBody
	response.CompatibilityLevel = ""
	requested := rw.Settings{Config: body.options()}
	if level := requested.Option(registry.OptionCompatibility); level != "" {
		response.Compatibility = &level
	} else if readErr == nil {
		response.Compatibility = new(string(s.Compatibility))
	}
	return response, nil
}

func deleteConfig(r *request) (any, error) {
	former, err := r.view.DeleteConfig(r.ctx, r.scope())
	return configOf(former.Compatibility, former.Own.Option), err
}

func getMode(r *request) (any, error) {
	s, err := r.view.Settings(r.ctx, r.scope())
	switch {
	case err != nil || r.inherits():
		return modeBody{s.Mode}, err
	case s.Own.Mode == "":
		return nil, coded(rw.ModeNotSet, "Subject '%s' does not have subject-level mode configured", r.scope())
	}
	return modeBody{s.Own.Mode}, nil
}

func putMode(r *request) (any, error) {
	var body modeBody
	if err := r.decode(&body); err != nil {
		return nil, err
	}
	body.Mode = rw.Mode(strings.ToUpper(string(body.Mode)))
	_, err := r.view.SetMode(r.ctx, r.scope(), body.Mode, r.flag("force"))
	return body, err
}

func deleteMode(r *request) (any, error) {
	const force = false
	former, err := r.view.SetMode(r.ctx, r.scope(), "", force)
	return modeBody{cmp.Or(former.Own.Mode, former.Mode)}, err
}
