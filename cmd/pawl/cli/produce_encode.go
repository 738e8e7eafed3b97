package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
	"github.com/pawlbroker/pawl/internal/registry/schema"
	"github.com/pawlbroker/pawl/internal/registry/schema/serde"
)

// This file has what --encode and --encode-key add to `pawl produce`. They convert JSON input to the format of a
// registered schema. A part of a record is its key or its value.

type encodeFlags struct {
	registry   string
	key, value partFlags
}

// partFlags select the schema of the keys or of the values.
type partFlags struct {
	part             serde.Part
	enableFlag       string // the name of the flag that sets enabled
	enabled          bool
	subject, message string
	version          int32
}

func (f *encodeFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.registry, "registry", "", registryclient.FlagUsage)
	f.key.add(flags, serde.Key, "encode-key")
	f.value.add(flags, serde.Value, "encode")
}

func (f *partFlags) add(flags *pflag.FlagSet, part serde.Part, enableFlag string) {
	f.part, f.enableFlag = part, enableFlag
	name := string(part)
	flags.BoolVar(&f.enabled, enableFlag, false, "read each "+name+" as JSON, and encode it with a registered schema")
	flags.StringVar(&f.subject, name+"-subject", "", "subject of the "+name+"s' schema (default "+part.Subject("TOPIC")+")")
	flags.Int32Var(&f.version, name+"-version", 0, "version of the "+name+"s' schema (default latest)")
	flags.StringVar(&f.message, name+"-message", "", "Protobuf message type of the "+name+"s (default the first)")
}

func (f encodeFlags) enabled() bool { return f.key.enabled || f.value.enabled }

// validate checks the flags. changed reports whether the user gave a flag.
func (f encodeFlags) validate(changed func(flag string) bool) error {
	if changed("registry") && !f.enabled() {
		return Usage("--registry needs --encode or --encode-key")
	}
	return cmp.Or(f.key.validate(changed), f.value.validate(changed))
}

func (f partFlags) validate(changed func(flag string) bool) error {
	name := string(f.part)
	for _, flag := range []string{name + "-subject", name + "-version", name + "-message"} {
		if changed(flag) && !f.enabled {
			return Usage("--%s needs --%s", flag, f.enableFlag)
		}
	}
	if changed(name+"-version") && f.version < 1 {
		return Usage("--%s-version %d: want 1 or more", name, f.version)
	}
	return nil
}

// recordEncoder has one partEncoder for each part to encode: the key, the value, both or neither.
type recordEncoder []partEncoder

type partEncoder struct {
	partFlags
	schema *serde.Registered
}

// newRecordEncoder fetches the schemas, so that encoding needs no registry.
func (a *App) newRecordEncoder(ctx context.Context, topic string, f encodeFlags) (encoder recordEncoder, err error) {
	if !f.enabled() {
		return nil, nil
	}
	registry, err := a.Registry(f.registry)
	if err != nil {
		return nil, err
	}
	defer registry.Close()
	codec := serde.New(registryclient.Resolver{Client: registry}, serde.DefaultCacheBytes)
	for _, p := range []partFlags{f.key, f.value} {
		if !p.enabled {
			continue
		}
		registered, err := codec.ByVersion(ctx, cmp.Or(p.subject, p.part.Subject(topic)), cmp.Or(p.version, schema.LatestVersion))
		switch {
		case errors.Is(err, schema.ErrNotFound):
			return nil, fmt.Errorf("%w: add it with pawl schema register, or name another with --%s-subject", err, p.part)
		case err != nil:
			return nil, err
		case p.message != "" && registered.Format != schema.Protobuf:
			return nil, Usage("--%s-message needs a Protobuf schema, but this one is %s", p.part, registered.Format)
		}
		encoder = append(encoder, partEncoder{p, registered})
	}
	return encoder, nil
}

// encode replaces the JSON in r. A null key or value stays null.
func (e recordEncoder) encode(r *kgo.Record) error {
	for _, p := range e {
		data := partOf(r, p.part)
		if *data == nil {
			continue
		}
		encoded, err := p.schema.Encode(*data, p.message)
		if err != nil {
			return fmt.Errorf("%s: %w", p.part, err)
		}
		*data = encoded
		// A copied record may name its former schema in a header, which readers would prefer to the new prefix.
		r.Headers = slices.DeleteFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == p.part.Header() })
	}
	return nil
}

func partOf(r *kgo.Record, part serde.Part) *[]byte {
	if part == serde.Key {
		return &r.Key
	}
	return &r.Value
}
