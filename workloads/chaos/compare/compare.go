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

	repeated error // the input has equal records, so a duplicate of one could hide the loss of another
}

// Records compares output with input. Order counts only among records with the same key, and not for duplicates.
// Equal records in the input are matched in order.
func Records(input, output []Record) (d Difference) {
	unmatched := map[Record][]int{} // positions in input
	for position, r := range input {
		if earlier := unmatched[r]; len(earlier) > 0 && d.repeated == nil {
			d.repeated = fmt.Errorf("input[%d] and input[%d] are both %q, so a duplicate could hide a loss; make the records distinct", earlier[0], position, r)
		}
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

// AtLeastOnce returns an error if any record is lost, reordered or unexpected. It also does if the input has equal
// records, for which no output can prove at-least-once delivery.
func (d Difference) AtLeastOnce() error { return errors.Join(d.repeated, d.notDelivered()) }

func (d Difference) notDelivered() error {
	return errors.Join(recordsError("lost", d.Lost), recordsError("reordered", d.Reordered), recordsError("unexpected", d.Unexpected))
}

// ExactlyOnce returns an error for any difference. Equal records of the input must be output as many times.
func (d Difference) ExactlyOnce() error {
	return errors.Join(d.notDelivered(), recordsError("duplicated", d.Duplicated))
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
