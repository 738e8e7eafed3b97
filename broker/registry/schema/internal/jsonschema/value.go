package jsonschema

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/jsontext"
)

// The validation library, santhosh-tekuri/jsonschema, computes with exact fractions, whose size grows with a number's
// digits and exponent. These limits bound that size, and still admit every float64.
const (
	maxNumberBytes = 400
	maxExponent    = 400
)

// decodedBytes bounds the memory of decode. Even the smallest map has room for eight members.
func decodedBytes(text []byte) int {
	c := jsontext.Count(text)
	return 5*c.Bytes + 64*c.Values + 340*c.Objects + 64*c.Members
}

// decode parses a schema or a payload into the values that the library takes.
func decode(text []byte) (any, error) {
	value, err := jsontext.Unmarshal(text, schema.MaxDepth)
	if err != nil {
		return nil, err
	}
	return value, checkNumbers(value)
}

func checkNumbers(value any) error {
	switch value := value.(type) {
	case json.Number:
		_, exponent := splitExponent(value)
		if len(value) > maxNumberBytes || exponent > maxExponent || exponent < -maxExponent {
			return fmt.Errorf("the number %s has more than %d characters or an exponent beyond %d",
				clip(string(value), maxQuoteBytes), maxNumberBytes, maxExponent)
		}
	case []any:
		for _, item := range value {
			if err := checkNumbers(item); err != nil {
				return err
			}
		}
	case map[string]any:
		for _, member := range value {
			if err := checkNumbers(member); err != nil {
				return err
			}
		}
	}
	return nil
}

func splitExponent(number json.Number) (mantissa string, exponent int) {
	i := strings.IndexAny(string(number), "eE")
	if i < 0 {
		return string(number), 0
	}
	exponent, _ = strconv.Atoi(string(number[i+1:])) // It saturates on overflow.
	return string(number[:i]), exponent
}

// valueKey returns a string that is the same exactly for values that JSON Schema calls equal.
func valueKey(value any) string {
	return string(appendKey(nil, value))
}

func appendKey(key []byte, value any) []byte {
	switch value := value.(type) {
	case string:
		return jsontext.AppendString(key, value)
	case json.Number:
		return appendNumberKey(key, value)
	case []any:
		key = append(key, '[')
		for _, item := range value {
			key = append(appendKey(key, item), ',')
		}
		return append(key, ']')
	case map[string]any:
		key = append(key, '{')
		for _, name := range sortedKeys(value) {
			key = append(appendKey(jsontext.AppendString(key, name), value[name]), ',')
		}
		return append(key, '}')
	}
	return fmt.Append(key, value)
}

// appendNumberKey writes 1.50 and 150e-2 alike, as 15e-1.
func appendNumberKey(key []byte, number json.Number) []byte {
	mantissa, exponent := splitExponent(number)
	mantissa, negative := strings.CutPrefix(mantissa, "-")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	significant := strings.TrimRight(digits, "0")
	if significant == "" {
		return append(key, '0')
	}
	if negative {
		key = append(key, '-')
	}
	key = append(append(key, significant...), 'e')
	return strconv.AppendInt(key, int64(exponent-len(fraction)+len(digits)-len(significant)), 10)
}

func sortedKeys[V any](m map[string]V) []string {
	return slices.Sorted(maps.Keys(m))
}
