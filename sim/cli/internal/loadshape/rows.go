package loadshape

import (
	"encoding/csv"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

type row struct {
	line      int
	timestamp string
	value     float64
}

// guessDelimiter guesses the CSV field separator. It inspects the last row, because headers may contain
// any punctuation. A tab after a comma is only padding.
func guessDelimiter(text string) rune {
	last := ""
	for line := range strings.Lines(text) {
		if strings.TrimSpace(line) != "" && line[0] != '#' {
			last = line
		}
	}
	switch {
	case strings.Contains(last, ";"):
		return ';'
	case strings.Contains(last, "\t") && !strings.Contains(last, ",\t"):
		return '\t'
	}
	return ','
}

// missingValues are the spellings of an absent value, in lower case. Such rows are skipped.
var missingValues = []string{"", "nan", "null", "na", "n/a", "#n/a", "none", "undefined", "-"}

// parseRows uses the first two columns, unless a header names a time or a value column.
// Leading rows whose timestamp does not start with a digit are headers.
func parseRows(text string) (rows []row, err error) {
	reader := csv.NewReader(strings.NewReader(text))
	reader.Comma = guessDelimiter(text)
	reader.Comment = '#'
	reader.FieldsPerRecord = -1 // any number
	reader.TrimLeadingSpace = reader.Comma != '\t'
	timeColumn, valueColumn := 0, 1
	for {
		fields, err := reader.Read()
		if err == io.EOF {
			return rows, nil
		} else if err != nil {
			return nil, err
		}
		line, _ := reader.FieldPos(0)
		timestamp, number := field(fields, timeColumn), field(fields, valueColumn)
		startsWithDigit := strings.IndexAny(timestamp, "0123456789") == 0
		switch {
		case timestamp == "" && number == "": // an empty row
		case len(rows) == 0 && !startsWithDigit:
			// This is a header. By default, the value follows the time, or comes first if the time
			// is the last column.
			timeColumn = findColumn(fields, 0, "timestamp", "time", "date", "datetime")
			valueColumn = findColumn(fields, (timeColumn+1)%max(len(fields), 2), "value")
		case len(fields) <= max(timeColumn, valueColumn):
			return nil, fmt.Errorf("line %d: want a timestamp and a value", line)
		case !slices.Contains(missingValues, strings.ToLower(number)):
			value, ok := parseNumber(number, reader.Comma == ';')
			if !ok {
				return nil, fmt.Errorf("line %d: value %.40q: want a non-negative number without a unit", line, number)
			}
			rows = append(rows, row{line, timestamp, value})
		}
	}
}

func field(fields []string, i int) string {
	if i >= len(fields) {
		return ""
	}
	return strings.TrimSpace(fields[i])
}

// findColumn returns the index of the first header field that has one of the names, or fallback.
func findColumn(header []string, fallback int, names ...string) int {
	for i := range header {
		if slices.Contains(names, strings.ToLower(field(header, i))) {
			return i
		}
	}
	return fallback
}

// commaGroups matches a number that may use commas as thousands separators, such as 1,234.5.
var commaGroups = regexp.MustCompile(`^[1-9]\d{0,2}(,\d{3})+(\.\d*)?$`)

// parseNumber parses a finite, non-negative number in either the form 1,234.5 or 1.234,5. The text
// 1,234 is ambiguous: it means 1.234 if decimalComma is set, and otherwise 1234.
func parseNumber(text string, decimalComma bool) (float64, bool) {
	if commaGroups.MatchString(text) && (!decimalComma || strings.Contains(text, ".")) {
		text = strings.ReplaceAll(text, ",", "")
	} else if whole, fraction, ok := strings.Cut(text, ","); ok {
		text = strings.ReplaceAll(whole, ".", "") + "." + fraction
	}
	v, err := strconv.ParseFloat(text, 64)
	return v, err == nil && v >= 0 && !math.IsInf(v, 0)
}
