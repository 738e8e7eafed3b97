// Package plural writes counts with the right form of their noun.
package plural

import "fmt"

// Count returns "1 thing" or "n things".
func Count[N int | int32 | int64](n N, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}
