package jsontext

import (
	"cmp"
	"strconv"
	"strings"
)

// Decimal is the exact value of a number: Digits times ten to the power of Exponent.
type Decimal struct {
	Negative bool
	// Digits has no leading zero, so it is empty for 0. It keeps the trailing zeros of the literal.
	Digits   string
	Exponent int
}

// ParseDecimal parses a JSON number, and also permits leading zeros. Its cost does not depend on the exponent, which it
// limits to 32 bits.
func ParseDecimal(literal string) (d Decimal, ok bool) {
	mantissa, negative := strings.CutPrefix(literal, "-")
	if at := strings.IndexAny(mantissa, "eE"); at >= 0 {
		const maxExponentBytes = 32 // ParseInt would copy a long text into its error
		if len(mantissa)-at > maxExponentBytes {
			return Decimal{}, false
		}
		exponent, err := strconv.ParseInt(mantissa[at+1:], 10, 32)
		if err != nil {
			return Decimal{}, false
		}
		mantissa, d.Exponent = mantissa[:at], int(exponent)
	}
	whole, fraction, hasPoint := strings.Cut(mantissa, ".")
	if !isDigits(whole) || hasPoint && !isDigits(fraction) {
		return Decimal{}, false
	}
	d.Digits = strings.TrimLeft(whole+fraction, "0")
	d.Exponent -= len(fraction)
	d.Negative = negative && d.Digits != ""
	return d, true
}

func isDigits(text string) bool { return text != "" && skipDigits(text, 0) == len(text) }

func skipDigits[T string | []byte](text T, i int) int {
	for i < len(text) && '0' <= text[i] && text[i] <= '9' {
		i++
	}
	return i
}

// Trimmed returns the same number without trailing zeros.
func (d Decimal) Trimmed() Decimal {
	if d.Digits == "" {
		return Decimal{}
	}
	digits := strings.TrimRight(d.Digits, "0")
	return Decimal{d.Negative, digits, d.Exponent + len(d.Digits) - len(digits)}
}

// Integer returns d in digits, with its sign. It fails if d has a fraction, or more than maxDigits digits.
func (d Decimal) Integer(maxDigits int) (text string, ok bool) {
	d = d.Trimmed()
	if d.Exponent < 0 || len(d.Digits)+d.Exponent > maxDigits {
		return "", false
	}
	return d.signText() + cmp.Or(d.Digits, "0") + strings.Repeat("0", d.Exponent), true
}

// Compare returns -1, 0 or 1 if d is less than, equal to or greater than other.
func (d Decimal) Compare(other Decimal) int {
	a, b := d.Trimmed(), other.Trimmed()
	magnitude := cmp.Or(cmp.Compare(len(a.Digits)+a.Exponent, len(b.Digits)+b.Exponent), strings.Compare(a.Digits, b.Digits))
	return cmp.Or(cmp.Compare(a.sign(), b.sign()), a.sign()*magnitude)
}

func (d Decimal) sign() int {
	if d.Negative {
		return -1
	}
	return min(len(d.Digits), 1)
}

func (d Decimal) signText() string {
	if d.Negative {
		return "-"
	}
	return ""
}

// String returns the literal that ParseDecimal converts to d. It has an exponent only where a point cannot express d,
// or would need very many zeros.
func (d Decimal) String() string {
	const maxZeros = 40
	digits, places := cmp.Or(d.Digits, "0"), -d.Exponent
	switch {
	case places == 0:
		return d.signText() + digits
	case places < 0 || places > len(digits)+maxZeros:
		return d.signText() + digits + "e" + strconv.Itoa(d.Exponent)
	}
	digits = strings.Repeat("0", max(places+1-len(digits), 0)) + digits
	return d.signText() + digits[:len(digits)-places] + "." + digits[len(digits)-places:]
}
