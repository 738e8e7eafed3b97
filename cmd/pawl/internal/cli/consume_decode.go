package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/recordcodec"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

// This file has what --decode and --decode-key add to `pawl consume`.

type decodeFlags struct {
	registry   string
	key, value bool
}

func (f *decodeFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.registry, "registry", "", registryclient.FlagUsage)
	flags.BoolVar(&f.value, "decode", false, "print each value as JSON, decoded with the registered schema that it names")
	flags.BoolVar(&f.key, "decode-key", false, "likewise for each key")
}

func (f decodeFlags) parts() (parts []serde.Part) {
	if f.key {
		parts = append(parts, serde.Key)
	}
	if f.value {
		parts = append(parts, serde.Value)
	}
	return parts
}

// recordDecoder decodes some parts of each record. The zero value decodes none.
type recordDecoder struct {
	parts    []serde.Part
	registry *registryclient.Client
	codec    *serde.Codec
}

func (cc consumeCommand) newRecordDecoder(f decodeFlags) (d recordDecoder, err error) {
	if d.parts = f.parts(); len(d.parts) == 0 {
		if f.registry != "" {
			return d, Usage("--registry needs --decode or --decode-key")
		}
		return d, nil
	}
	if d.registry, err = cc.conn.Registry(f.registry); err != nil {
		return d, err
	}
	d.codec = recordcodec.NewCodec(d.registry)
	return d, nil
}

func (d recordDecoder) close() {
	if d.registry != nil {
		d.registry.Close()
	}
}

// decode replaces parts of r by their JSON. A null key or value stays null.
func (d recordDecoder) decode(ctx context.Context, r *kgo.Record) error {
	for _, part := range d.parts {
		data := recordcodec.Data(r, part)
		if *data == nil {
			continue
		}
		decoded, err := d.codec.Decode(ctx, *data, recordcodec.SchemaHeader(r, part), recordcodec.MaxDecodedBytes)
		if err != nil {
			return fmt.Errorf("%s: %w", part, err)
		}
		*data = decoded.JSON
	}
	return nil
}

// decodedParts returns the names of the parts that decode replaces in r.
func (d recordDecoder) decodedParts(r *kgo.Record) (names []string) {
	for _, part := range d.parts {
		if *recordcodec.Data(r, part) != nil {
			names = append(names, string(part))
		}
	}
	return names
}

// decodeAndPrint prints r, or reports that it is malformed. Either way the record counts as consumed. A
// failure of the registry says nothing about the record, and is returned.
func (p *printer) decodeAndPrint(ctx context.Context, r *kgo.Record) (malformed bool, err error) {
	err = p.decoder.decode(ctx, r)
	switch {
	case err == nil:
		return false, p.printRecord(r)
	case !serde.IsRecordError(err) && !errors.Is(err, schema.ErrInvalid):
		return false, fmt.Errorf("topic %s: stopped before partition %d offset %d: %w", p.topic, r.Partition, r.Offset, err)
	}
	p.malformed++
	fmt.Fprint(p.console.Err, advice.Sprintf("pawl: topic %s: skipped partition %d offset %d: %s; for its bytes, run: "+
		"`pawl consume %[1]s --partition %[2]d --from %[3]d --count 1 --isolation read_uncommitted --json`\n",
		p.topic, r.Partition, r.Offset, oneLine(err)))
	return true, nil
}

// oneLine returns the text of an error that may quote a record.
func oneLine(err error) string { return terminal.Quote(err.Error()) }
