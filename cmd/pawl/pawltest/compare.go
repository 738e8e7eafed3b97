package pawltest

import (
	"github.com/pawlbroker/pawl/workloads/chaos/compare"
)

// Record is a record's Key and Value, both strings.
type Record = compare.Record

// Difference is how an application's output differs from its input. Its fields Lost, Duplicated, Reordered and
// Unexpected list records. Its method AtLeastOnce returns an error for any but duplicates, and ExactlyOnce for any.
type Difference = compare.Difference

// Compare compares an application's output with its input. If the application transforms records, pass the
// expected output as input. Order counts only among records with the same key, and not for duplicates. Equal
// records in the input are matched in order. AtLeastOnce returns an error for them, since a duplicate of one
// could hide the loss of another.
func Compare(input, output []Record) (d Difference) { return compare.Records(input, output) }
