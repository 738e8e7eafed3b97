// Package compare finds the differences between an application's input and output.
package compare

import (
	"errors"
	"fmt"
)

// Record is a record's key and value.
type Record struct{ Key, Value string }

// Difference is how an application's output differs from its input.
type Difference struct {
	Lost       []Record // in the input, but not in the output
	Duplicated []Record // each copy beyond those in the input
	Reordered  []Record // first output after a later record of the same key
	Unexpected []Record // not in the input
}

// Records compares output with input. Order counts only among records with the same key, and not for duplicates.
// Equal records in the input are matched in order.
func Records(input, output []Record) (d Difference) {
	unmatched := map[Record][]int{} // positions in input
	for position, r := range input {
		unmatched[r] = append(unmatched[r], position)
	}
	matched := make([]bool, len(input))
	latest := map[string]int{} // by key, the highest position that was output
	for _, r := range output {
		positions, known := unmatched[r]
		switch {
		case !known:
			d.Unexpected = append(d.Unexpected, r)
		case len(positions) == 0:
			d.Duplicated = append(d.Duplicated, r)
		default:
			position := positions[0]
			unmatched[r] = positions[1:]
			matched[position] = true
			if position < latest[r.Key] {
				d.Reordered = append(d.Reordered, r)
			}
			latest[r.Key] = max(latest[r.Key], position)
		}
	}
	for position, r := range input {
		if !matched[position] {
			d.Lost = append(d.Lost, r)
		}
	}
	return d
}

// AtLeastOnce returns an error if any record is lost, reordered or unexpected.
func (d Difference) AtLeastOnce() error {
	return errors.Join(recordsError("lost", d.Lost), recordsError("reordered", d.Reordered), recordsError("unexpected", d.Unexpected))
}

// ExactlyOnce is like AtLeastOnce, but also rejects duplicates.
func (d Difference) ExactlyOnce() error {
	return errors.Join(d.AtLeastOnce(), recordsError("duplicated", d.Duplicated))
}

func recordsError(problem string, records []Record) error {
	const maxShown = 5
	switch {
	case len(records) == 0:
		return nil
	case len(records) > maxShown:
		return fmt.Errorf("%s records: %d, beginning with %q", problem, len(records), records[:maxShown])
	}
	return fmt.Errorf("%s records: %q", problem, records)
}
