package cli

import (
	"context"
	"errors"

	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/recordcodec"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
)

// This file has what --encode and --encode-key add to `pawl produce`.

type encodeFlags struct {
	recordcodec.Flags
	registry string
}

func (f *encodeFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.registry, "registry", "", registryclient.FlagUsage)
	f.Add(flags)
}

// validate checks the flags. changed reports whether the user gave a flag.
func (f encodeFlags) validate(changed func(flag string) bool) error {
	if changed("registry") && !f.Enabled() {
		return Usage("--registry needs --encode or --encode-key")
	}
	if err := f.Validate(changed); err != nil {
		return Usage("%v", err)
	}
	return nil
}

func (pc produceCommand) newRecordEncoder(ctx context.Context, topic string, f encodeFlags) (recordcodec.Encoder, error) {
	if !f.Enabled() {
		return nil, nil
	}
	registry, err := pc.conn.Registry(f.registry)
	if err != nil {
		return nil, err
	}
	defer registry.Close()
	encoder, err := f.NewEncoder(ctx, recordcodec.NewCodec(registry), topic)
	if errors.Is(err, recordcodec.ErrNotProtobuf) {
		return nil, Usage("%v", err)
	}
	return encoder, err
}
