package chaoscmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/recordjson"
	"github.com/pawlbroker/pawl/workloads/chaos/compare"
	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
)

// This file determines the records that a program must output.

// The files in CHAOS_DIR.
const inputFile, filteredFile, acknowledgedFile = "input.jsonl", "filtered.jsonl", "acknowledged"

// readInput sets the input and the expected records of f from the input topics, and writes inputFile.
func (r *run) readInput(ctx context.Context, f *findings) (err error) {
	if f.input, _, err = r.read(r.inputs, r.timeout); err != nil {
		return err
	}
	f.aborted = r.feeder.aborted
	var lines bytes.Buffer
	check := r.recordChecker() // --setup or the program may have added records
	for _, record := range f.input {
		line := recordjson.From(record)
		line.KeyDecoded, line.ValueDecoded = r.decoder.json(record, serde.Key), r.decoder.json(record, serde.Value)
		if err := errors.Join(check(record, compare.Address(record)), json.NewEncoder(&lines).Encode(line)); err != nil {
			return err
		}
	}
	if err := os.WriteFile(filepath.Join(r.dir, inputFile), lines.Bytes(), 0o600); err != nil {
		return err
	}
	if f.expected = f.input; r.filter != "" {
		if f.expected, err = r.runFilter(ctx, f.input); err != nil {
			return fmt.Errorf("--filter: %w", err)
		}
	}
	return nil
}

var errNoneSelected = errors.New("it selects no record, so the run would prove nothing")

// runFilter returns the records that --filter selects.
func (r *run) runFilter(ctx context.Context, input []*kgo.Record) ([]*kgo.Record, error) {
	var printed localcluster.LogTail
	command := fmt.Sprintf("exec <\"$CHAOS_DIR\"/%s >\"$CHAOS_DIR\"/%s\n%s", inputFile, filteredFile, r.filter)
	if err := r.shell(ctx, command, func(line string) { fmt.Fprint(&printed, line, " ") }); err != nil {
		return nil, fmt.Errorf("%w: %s", err, cmp.Or(strings.TrimSpace(printed.String()), "no message; grep exits with 1 if it selects nothing"))
	}
	lines, err := os.ReadFile(filepath.Join(r.dir, filteredFile))
	if err != nil {
		return nil, err
	}
	selected := map[string]bool{}
	for decoder := json.NewDecoder(bytes.NewReader(lines)); decoder.More(); {
		var line recordjson.Record
		if decoder.Decode(&line) != nil || !slices.Contains(r.inputs, line.Topic) {
			return nil, fmt.Errorf("it must print whole lines of %s, and nothing else", inputFile)
		}
		selected[compare.Address(&kgo.Record{Topic: line.Topic, Partition: line.Partition, Offset: line.Offset})] = true
	}
	expected := slices.DeleteFunc(slices.Clone(input), func(record *kgo.Record) bool { return !selected[compare.Address(record)] })
	if len(expected) == 0 {
		return nil, errNoneSelected
	}
	return expected, nil
}

// readAcknowledged sets the input and the expected records of f from what a producer has reported.
func (r *run) readAcknowledged(f *findings) (err error) {
	f.input, err = readRecords(filepath.Join(r.dir, acknowledgedFile), r.recordChecker())
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(f.input) == 0 {
		return fmt.Errorf("%s has reported no records: with an empty --input, it must append each acknowledged value as a line to $CHAOS_DIR/%s",
			r.program[0], acknowledgedFile)
	}
	for _, record := range f.input {
		record.Topic = "" // it was in no input topic
	}
	f.expected = f.input
	return err
}
