package setting

import (
	"strconv"
	"strings"
)

// Risk is a change of a setting that previews and prompts must name.
type Risk struct {
	Harm   Harm
	When   func(before, after string) bool
	Policy string // if set, the risk exists only under this cleanup policy
	Text   string // completes the sentence "changing NAME from A to B"
}

// NoRisks states that no change of a setting needs a warning. Unlike an omitted list, it is not nil.
var NoRisks = []Risk{}

// Harm is what a change does to records. Previews list the harms in this order.
type Harm int8

// The harms.
const (
	Expires   Harm = iota + 1 // records are deleted once the trash no longer holds them
	Deletes                   // records are deleted, whatever the trash
	Rejects                   // writes are rejected
	Endangers                 // fewer failures suffice to lose acknowledged records
)

// Unknown stands for a default that the caller may not read. The worst is assumed of it.
const Unknown = "(the broker's default)"

// Lowered compares two limits, of which a negative one means none.
func Lowered(from, to string) bool {
	before, fromErr := strconv.ParseInt(from, 10, 64)
	after, toErr := strconv.ParseInt(to, 10, 64)
	return toErr != nil || after >= 0 && (fromErr != nil || before < 0 || after < before)
}

// Below matches a limit that is lowered to less than any application needs, as by a mistake of units.
func Below(least int64) func(before, after string) bool {
	return func(before, after string) bool {
		n, err := strconv.ParseInt(after, 10, 64)
		return err == nil && n >= 0 && n < least && Lowered(before, after)
	}
}

func has(value, word string) bool {
	return value != Unknown && strings.Contains(strings.ToLower(value), word)
}

// MayHave reports whether a value or list has word, or is Unknown.
func MayHave(value, word string) bool { return value == Unknown || has(value, word) }

// Gains matches a value or list that has word only afterwards.
func Gains(word string) func(before, after string) bool {
	return func(before, after string) bool { return !has(before, word) && MayHave(after, word) }
}

// Loses is the reverse of Gains.
func Loses(word string) func(before, after string) bool {
	return func(before, after string) bool { return Gains(word)(after, before) }
}
