package avro

import (
	"math"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/registry/schema/jsontext"
)

// This file converts Avro's numbers from and to JSON. formatNumber and formatDouble are for the numbers in a schema,
// such as defaults. They imitate Java, so that a schema is printed as Apache Avro's Java library prints it.

func finite(f float64) bool {
	return !math.IsNaN(f) && !math.IsInf(f, 0)
}

// isNonFinite reports whether v is one of the strings for numbers that JSON cannot express.
func isNonFinite(v *jsontext.Value) bool {
	return v.Kind == jsontext.String && (v.Text == "NaN" || v.Text == "Infinity" || v.Text == "-Infinity")
}

// bitSize returns the width of a numeric kind.
func bitSize(k kind) int {
	if k == kindInt || k == kindFloat {
		return 32
	}
	return 64
}

// parseInteger parses the JSON literal of an int or a long.
func parseInteger(k kind, literal string) (int64, bool) {
	if len(literal) > len("-9223372036854775808") {
		return 0, false // ParseInt would copy the literal into its error.
	}
	i, err := strconv.ParseInt(literal, 10, bitSize(k))
	return i, err == nil
}

// parseWholeNumber is like parseInteger, but also accepts a point or an exponent, as in 7.0.
func parseWholeNumber(k kind, literal string) (int64, bool) {
	if isIntegerLiteral(literal) {
		return parseInteger(k, literal)
	}
	d, isNumber := jsontext.ParseDecimal(literal)
	digits, isWhole := d.Integer(len("9223372036854775807"))
	if !isNumber || !isWhole {
		return 0, false
	}
	return parseInteger(k, digits)
}

func isIntegerLiteral(literal string) bool {
	return !strings.ContainsFunc(literal, func(r rune) bool { return r == '.' || r == 'e' || r == 'E' })
}

// appendFloat appends the shortest JSON that parses to the same float or double.
func appendFloat(dst []byte, k kind, f float64) []byte {
	switch abs := math.Abs(f); {
	case math.IsNaN(f):
		return append(dst, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(dst, `"-Infinity"`...)
	case abs != 0 && (abs < 1e-6 || abs >= 1e21):
		return strconv.AppendFloat(dst, f, 'e', -1, bitSize(k))
	}
	return strconv.AppendFloat(dst, f, 'f', -1, bitSize(k))
}

// formatNumber returns a JSON literal as Java prints it after parsing it.
func formatNumber(literal string) string {
	if literal == "-0" {
		return "0"
	}
	if isIntegerLiteral(literal) {
		return literal
	}
	f, err := strconv.ParseFloat(literal, 64)
	if err != nil {
		return literal // Java prints the string "Infinity", which would change the value's type.
	}
	return formatDouble(f)
}

// formatDouble is Java's Double.toString, for a finite number.
func formatDouble(f float64) string {
	withPoint := func(digits string) string {
		if strings.Contains(digits, ".") {
			return digits
		}
		return digits + ".0"
	}
	if abs := math.Abs(f); abs == 0 || (1e-3 <= abs && abs < 1e7) {
		return withPoint(strconv.FormatFloat(f, 'f', -1, 64))
	}
	digits, exponent, _ := strings.Cut(strconv.FormatFloat(f, 'e', -1, 64), "e")
	if !strings.Contains(digits, ".") {
		// Java chooses the closest two digits, which differ for the smallest numbers: 4.9E-324.
		digits, exponent, _ = strings.Cut(strconv.FormatFloat(f, 'e', 1, 64), "e")
	}
	power, _ := strconv.Atoi(exponent)
	return digits + "E" + strconv.Itoa(power)
}
