package cli

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// formatHelp lists what a format may hold.
const formatHelp = `%t topic, %p partition, %o offset, %k key, %v or %s value, %T timestamp in ms,
%h headers, %K and %S length of key and value in bytes (-1: null), %% a percent sign;
\n, \t, \r, \0, \\ and \xHH as in C`

// recordFormat is a parsed --format. Each element appends literal text or one field of the record.
type recordFormat []func(out []byte, r *kgo.Record) []byte

// parseFormat parses a format string with kcat's syntax.
func parseFormat(layout string) (recordFormat, error) {
	var f recordFormat
	var text []byte
	flush := func() {
		if len(text) > 0 {
			literal := bytes.Clone(text)
			f = append(f, func(out []byte, _ *kgo.Record) []byte { return append(out, literal...) })
			text = text[:0]
		}
	}
	for i := 0; i < len(layout); i++ {
		c := layout[i]
		if c != '%' && c != '\\' {
			text = append(text, c)
			continue
		}
		i++
		if i == len(layout) {
			return nil, Usage("--format ends with %q", c)
		}
		switch {
		case c == '\\':
			literal, used, err := unescape(layout[i:])
			if err != nil {
				return nil, err
			}
			text = append(text, literal)
			i += used - 1
		case layout[i] == '%':
			text = append(text, '%')
		default:
			field, ok := formatVerbs[layout[i]]
			if !ok {
				return nil, Usage("--format %%%c: unknown verb; valid verbs: %s", layout[i], strings.ReplaceAll(formatHelp, "\n", " "))
			}
			flush()
			f = append(f, field)
		}
	}
	flush()
	return f, nil
}

// unescape reads what follows a backslash.
func unescape(s string) (literal byte, used int, err error) {
	switch s[0] {
	case 'n':
		return '\n', 1, nil
	case 't':
		return '\t', 1, nil
	case 'r':
		return '\r', 1, nil
	case '0':
		return 0, 1, nil
	case '\\':
		return '\\', 1, nil
	case 'x':
		if len(s) >= 3 {
			if n, err := strconv.ParseUint(s[1:3], 16, 8); err == nil {
				return byte(n), 3, nil
			}
		}
	}
	return 0, 0, Usage(`--format \%c: want \n, \t, \r, \0, \\ or \xHH`, s[0])
}

var formatVerbs = map[byte]func([]byte, *kgo.Record) []byte{
	't': func(out []byte, r *kgo.Record) []byte { return append(out, r.Topic...) },
	'p': func(out []byte, r *kgo.Record) []byte { return strconv.AppendInt(out, int64(r.Partition), 10) },
	'o': func(out []byte, r *kgo.Record) []byte { return strconv.AppendInt(out, r.Offset, 10) },
	'k': func(out []byte, r *kgo.Record) []byte { return append(out, r.Key...) },
	'v': func(out []byte, r *kgo.Record) []byte { return append(out, r.Value...) },
	's': func(out []byte, r *kgo.Record) []byte { return append(out, r.Value...) },
	'T': func(out []byte, r *kgo.Record) []byte { return strconv.AppendInt(out, r.Timestamp.UnixMilli(), 10) },
	'K': func(out []byte, r *kgo.Record) []byte { return appendLength(out, r.Key) },
	'S': func(out []byte, r *kgo.Record) []byte { return appendLength(out, r.Value) },
	'h': appendHeaders,
}

func appendLength(out, field []byte) []byte {
	if field == nil {
		return append(out, "-1"...)
	}
	return strconv.AppendInt(out, int64(len(field)), 10)
}

func appendHeaders(out []byte, r *kgo.Record) []byte {
	for i, h := range r.Headers {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, h.Key...)
		out = append(out, '=')
		out = append(out, h.Value...)
	}
	return out
}

func (f recordFormat) append(out []byte, r *kgo.Record) []byte {
	for _, part := range f {
		out = part(out, r)
	}
	return out
}
