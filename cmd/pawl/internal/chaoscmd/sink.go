package chaoscmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/internal/plural"
	"github.com/pawlbroker/pawl/workloads/chaos/compare"
	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
)

// This file implements --sink. Each id that the command prints is a row: a record that has only a value, and no topic.

// defaultSinkMatch suits the generated records, and most others.
const defaultSinkMatch = "json:id"

// readSink returns the rows of the sink. inputCount is the number of input records, which bounds the rows.
func (r *run) readSink(ctx context.Context, inputCount int) ([]*kgo.Record, error) {
	const spareRows, maxCopies = 100_000, 10
	ids := idBuffer{maxLines: spareRows + maxCopies*inputCount}
	var printed localcluster.LogTail
	err := r.shellTo(ctx, r.sink, &ids, func(line string) { fmt.Fprint(&printed, line, " ") })
	if err = cmp.Or(ids.err, err); err != nil {
		return nil, fmt.Errorf("--sink: the contents of the sink are unknown: %w: %s", err, cmp.Or(strings.TrimSpace(printed.String()), "no message"))
	}
	return ids.rows(), nil
}

// idBuffer collects the standard output of --sink, up to limits.
type idBuffer struct {
	text            []byte
	lines, maxLines int
	err             error // a limit was exceeded
}

func (b *idBuffer) Write(p []byte) (int, error) {
	b.lines += bytes.Count(p, []byte("\n"))
	if b.lines > b.maxLines || len(b.text)+len(p) > maxFileBytes {
		b.err = fmt.Errorf("the command printed more than %d lines or %d MiB", b.maxLines, maxFileBytes>>20)
		return 0, b.err
	}
	b.text = append(b.text, p...)
	return len(p), nil
}

// rows ignores blank lines and the white space around an id, which database clients add.
func (b *idBuffer) rows() (rows []*kgo.Record) {
	for line := range bytes.Lines(b.text) {
		if id := bytes.TrimSpace(line); len(id) > 0 {
			rows = append(rows, &kgo.Record{Value: id})
		}
	}
	return rows
}

// isRowID reports whether rows can return id.
func isRowID(id string) bool {
	return id != "" && id == strings.TrimSpace(id) && !strings.Contains(id, "\n")
}

// identifyWithRows is identify for both rows and the records of topics.
func (o *options) identifyWithRows(r *kgo.Record) compare.Record {
	if r.Topic == "" {
		return compare.Record{Value: string(r.Value)}
	}
	return o.identify(r)
}

// checkSinkIsNew runs --sink before any input is fed. The rows of an earlier run would hide the losses of this one.
func (r *run) checkSinkIsNew(ctx context.Context) error {
	if r.sink == "" {
		return nil
	}
	rows, sinkErr := r.readSink(ctx, 0)
	if sinkErr != nil {
		return fmt.Errorf("%w; the command was %q, and must also work before the first record: create the sink in --setup if it is missing", sinkErr, r.sink)
	}
	input, _, err := r.read(r.inputs, 0) // --setup or the program may have added records
	if err != nil {
		return err
	}
	if old := (compare.Topics{Input: input, Output: rows, Identify: r.identifyWithRows}).Compare().Unexpected; len(old) > 0 {
		return fmt.Errorf("--sink prints %s before any input, such as %.60q, which could hide a loss; empty the sink in --setup, and print no heading",
			plural.Count(len(old), "id"), old[0].Value)
	}
	return nil
}
