// Package plural writes counts with the right form of their noun.
package plural

import (
	"fmt"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
)

// Count returns "1 thing" or "n things".
func Count[N int | int32 | int64](n N, thing string) string {
	return fmt.Sprintf("%d %s", n, english.PluralWord(int(n), thing, thing+"s"))
}

// Bytes returns a size in the largest binary unit that it reaches, or "-" for a negative size, which is unknown.
func Bytes(n int64) string {
	if n < 0 {
		return "-"
	}
	return humanize.IBytes(uint64(n))
}
