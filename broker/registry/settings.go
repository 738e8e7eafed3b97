package registry

import (
	"cmp"
	"context" //pawl:allow sync contexts are only passed on to Send and Backoff
	"slices"
	"strings"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
)

// Level is a compatibility level.
type Level string

// The levels. BACKWARD means that a new schema reads the latest one's data, FORWARD the reverse, and FULL both. The
// transitive levels compare it with all live versions.
const (
	None               Level = "NONE"
	Backward           Level = "BACKWARD"
	BackwardTransitive Level = "BACKWARD_TRANSITIVE"
	Forward            Level = "FORWARD"
	ForwardTransitive  Level = "FORWARD_TRANSITIVE"
	Full               Level = "FULL"
	FullTransitive     Level = "FULL_TRANSITIVE"
)

func (l Level) isValid() bool {
	return slices.Contains([]Level{None, Backward, BackwardTransitive, Forward, ForwardTransitive, Full, FullTransitive}, l)
}

func (l Level) isTransitive() bool { return strings.HasSuffix(string(l), "_TRANSITIVE") }
func (l Level) isBackward() bool   { return l != None && l != Forward && l != ForwardTransitive }
func (l Level) isForward() bool    { return l != None && l != Backward && l != BackwardTransitive }

// The options of a configuration, named as in Confluent's API. The metadata is a JSON object of tags and properties
// that may accompany a schema.
const (
	OptionCompatibility = "compatibility" // a Level
	OptionNormalize     = "normalize"     // true or false
	// OptionValidateFields, if true, enforces the field names that the metadata reserves.
	OptionValidateFields = "validateFields"
	// OptionValidateNew, if false, accepts new Avro schemas with invalid names and defaults.
	OptionValidateNew = "validateNewSchemas"
	// OptionExplicitMapEntries, which is pawl's own, is schema.Source.ExplicitMapEntries for submitted schemas.
	OptionExplicitMapEntries = "explicitMapEntries"
	// OptionPolicy is STRICT, the default, or LENIENT, which relaxes the rules of JSON Schema.
	OptionPolicy = "compatibilityPolicy"
	// OptionAlias names another subject. The HTTP API uses that one when a request names this one.
	OptionAlias = "alias"
	// OptionGroup names a property of the metadata. Only versions with the same value of it must be compatible.
	OptionGroup = "compatibilityGroup"
	// A new schema's metadata is merged from the default, its own and the override, in rising order of precedence.
	OptionDefaultMetadata  = "defaultMetadata"
	OptionOverrideMetadata = "overrideMetadata"
)

// The values of OptionPolicy.
const strictPolicy, lenientPolicy = "STRICT", "LENIENT"

// Settings are those that apply to a subject, or to registrywire.Global.
type Settings struct {
	Compatibility Level
	Mode          rw.Mode
	// Own is what was set for the subject itself, and Global what it inherits.
	Own, Global rw.Settings
}

func settingsOf(state rw.SubjectState) Settings {
	s := Settings{Mode: state.Mode(), Own: state.Own, Global: state.Global}
	s.Compatibility = cmp.Or(Level(s.Option(OptionCompatibility)), Backward)
	return s
}

// Option returns the subject's value of an option, or else the global one.
func (s Settings) Option(name string) string {
	return cmp.Or(s.Own.Option(name), s.Global.Option(name))
}

// Settings returns the settings of a subject, which need not exist.
func (c *Client) Settings(ctx context.Context, subject string) (Settings, error) {
	resp, err := c.call(ctx, rw.Request{Op: rw.OpSettings, Subject: subject})
	return settingsOf(resp.State), err
}

// SetConfig sets options, and leaves the others unchanged. An empty value removes an option, unless the option takes
// one of a fixed set of values.
func (c *Client) SetConfig(ctx context.Context, subject string, options ...rw.Option) error {
	for _, o := range options {
		if err := checkOption(subject, o); err != nil {
			return err
		}
	}
	_, err := c.write(ctx, rw.Request{Op: rw.OpSetConfig, Subject: subject, Config: options})
	return err
}

func checkOption(subject string, o rw.Option) error {
	switch o.Name {
	case OptionCompatibility:
		if !Level(o.Value).isValid() {
			return rw.Errorf(rw.InvalidConfig, "Invalid compatibility level %.64q; it must be NONE, BACKWARD, FORWARD or FULL, or one of the last three with _TRANSITIVE", o.Value)
		}
	case OptionNormalize, OptionValidateFields, OptionValidateNew, OptionExplicitMapEntries:
		if o.Value != "true" && o.Value != "false" {
			return rw.Errorf(rw.InvalidConfig, "%s must be true or false", o.Name)
		}
	case OptionPolicy:
		if o.Value != strictPolicy && o.Value != lenientPolicy {
			return rw.Errorf(rw.InvalidConfig, "Invalid compatibilityPolicy %.64q; it must be STRICT or LENIENT", o.Value)
		}
	case OptionAlias:
		if o.Value != "" && subject == rw.Global {
			return rw.Errorf(rw.InvalidConfig, "Only a subject can have an alias")
		}
		if o.Value != "" {
			return rw.CheckSubject(o.Value)
		}
	case OptionGroup:
	case OptionDefaultMetadata, OptionOverrideMetadata:
		if _, err := parseMetadata(o.Value); err != nil {
			return rw.Errorf(rw.InvalidConfig, "Invalid %s: %v", o.Name, err)
		}
	default:
		return rw.Errorf(rw.InvalidConfig, "The setting %.64q is not supported", o.Name)
	}
	return nil
}

// DeleteConfig removes all options, and returns the former settings.
func (c *Client) DeleteConfig(ctx context.Context, subject string) (Settings, error) {
	resp, err := c.write(ctx, rw.Request{Op: rw.OpDeleteConfig, Subject: subject})
	return settingsOf(resp.State), err
}

// SetMode sets the mode, or removes it if it is empty, and returns the former settings. Without force, the import mode
// needs a subject, or a registry, without live versions.
func (c *Client) SetMode(ctx context.Context, subject string, mode rw.Mode, force bool) (Settings, error) {
	resp, err := c.write(ctx, rw.Request{Op: rw.OpSetMode, Subject: subject, Mode: mode, Force: force})
	return settingsOf(resp.State), err
}
