package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/recordjson"
)

// This file keeps `pawl produce` from storing an export, the output of `pawl consume --json`, as plain values.

const rawAdvice = "to store the lines themselves as values, give --raw"

// exportFilter stands between the lines of the input and their records. It passes on exported records and plain values,
// and rejects input that looks like the former but would be stored as the latter.
type exportFilter struct {
	flags    produceFlags
	warnings *copyWarnings
	next     func(line []byte, number int64) error

	firstExported int64 // line number, or 0
	// held has the lines since one that opens indented JSON, for as long as that may turn out to be an export.
	held      []heldLine
	heldBytes int
}

type heldLine struct {
	text   []byte
	number int64
}

// add takes the next line.
func (x *exportFilter) add(line []byte, number int64) error {
	if x.flags.raw || x.flags.whole {
		return x.next(line, number)
	}
	text := bytes.TrimSpace(line)
	isIndented := len(line) > 0 && (line[0] == ' ' || line[0] == '\t' || line[0] == '"')
	if len(x.held) > 0 && isIndented && x.heldBytes <= maxBatchBytes {
		if bytes.HasPrefix(text, []byte(recordjson.QuotedTag)) || recordjson.HasTag(text) {
			return errReshapedExport(x.held[0].number)
		}
		x.hold(line, number)
		return nil
	}
	if err := x.flush(); err != nil {
		return err
	}
	switch {
	case string(text) == "{" || string(text) == "[":
		x.hold(line, number)
		return nil
	case bytes.HasPrefix(text, []byte("[")) && recordjson.HasTag(text[1:]):
		return errReshapedExport(number)
	}
	return x.pass(line, number)
}

func (x *exportFilter) hold(line []byte, number int64) {
	const overheadBytes = 64
	x.held = append(x.held, heldLine{line, number})
	x.heldBytes += overheadBytes + len(line)
}

// flush passes on the held lines, which are no export. The caller must call it at the end of the input.
func (x *exportFilter) flush() error {
	held := x.held
	x.held, x.heldBytes = nil, 0
	if len(held) > 0 {
		var object []byte
		for _, line := range held {
			object = append(object, line.text...)
		}
		x.warnings.checkPlain(append(object, '}'), held[0].number) // the closing line is not held
	}
	for _, line := range held {
		if err := x.pass(line.text, line.number); err != nil {
			return err
		}
	}
	return nil
}

func (x *exportFilter) pass(line []byte, number int64) error {
	var err error
	switch isExported := recordjson.HasTag(line); {
	case x.flags.allJSON:
	case isExported && x.flags.separator != "":
		err = errors.New("it is an exported record, which has its own key: to copy it, give --json without --key-separator; " + rawAdvice)
	case isExported && !x.flags.parseExported:
		err = errors.New("it is an exported record: to copy its key, value, headers and timestamp, give --json; " + rawAdvice)
	case isExported && x.firstExported == 0:
		x.firstExported = number
	case isExported:
	case x.firstExported == 0:
		x.warnings.checkPlain(line, number)
	case len(bytes.TrimSpace(line)) == 0:
		return nil
	default:
		err = fmt.Errorf(`it is not an exported record, as line %d is: remove it, or write it as {"pawl_record":1,"value":"..."}`, x.firstExported)
	}
	if err != nil {
		return fmt.Errorf("line %d: %w", number, err)
	}
	return x.next(line, number)
}

func errReshapedExport(number int64) error {
	return fmt.Errorf("line %d: an export begins here that is indented or in an array, but pawl produce --json needs one record on each line: "+
		"pass it through jq -c . or, for an array, jq -c '.[]'; %s", number, rawAdvice)
}

// copyWarnings reports, once for each cause, input that is valid but makes an inexact copy.
type copyWarnings struct {
	flags produceFlags
	out   io.Writer

	warnedOfTag   bool
	warnedOfParts []string
}

// checkPlain takes a text that is stored as plain values.
func (w *copyWarnings) checkPlain(text []byte, number int64) {
	if w.warnedOfTag || !w.flags.parseExported || w.flags.allJSON || w.flags.separator != "" || !recordjson.LacksTag(text) {
		return
	}
	w.warnedOfTag = true
	fmt.Fprintf(w.out, "warning: line %d looks like a record without the field pawl_record, so such lines are stored whole as values: "+
		"to copy keys, values and headers, give --records and one record on each line; %s\n", number, rawAdvice)
}

// checkDecoded takes the names of the parts that pawl consume has decoded in an exported record.
func (w *copyWarnings) checkDecoded(parts []string, number int64) {
	for _, part := range parts {
		isEncoded, flag := w.flags.encode.Value.Enabled, "--encode"
		if part == "key" {
			isEncoded, flag = w.flags.encode.Key.Enabled, "--encode-key"
		}
		isReplaced := part == "key" && w.flags.hasKey
		if isEncoded || isReplaced || slices.Contains(w.warnedOfParts, part) {
			continue
		}
		w.warnedOfParts = append(w.warnedOfParts, part)
		fmt.Fprintf(w.out, "warning: line %d has a decoded %s, so such %[2]ss are stored as JSON, which readers that expect a schema cannot decode: "+
			"give %s, or export without decoding\n", number, part, flag)
	}
}
