package cli

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/pawlbroker/pawl/broker/textfile"
)

// lineReader splits the input of pawl produce into lines.
type lineReader struct {
	in        *bufio.Reader
	skipBlank bool
	checkUTF8 bool

	skipped      int64 // blank lines
	firstNonUTF8 int64 // line number, or 0
}

func newLineReader(in io.Reader, f produceFlags) *lineReader {
	r := &lineReader{}
	if !f.raw {
		in = textfile.NewReader(in)
		r.skipBlank, r.checkUTF8 = f.fromFile() || f.separator != "" || f.records, f.fromFile()
	}
	r.in = bufio.NewReaderSize(in, 64<<10)
	return r
}

// each calls f with every line, without its ending, numbered from 1. f may keep the line.
func (r *lineReader) each(f func(line []byte, number int64) error) error {
	for number, last := int64(1), false; !last; number++ {
		line, err := r.readLine()
		switch last = err == io.EOF; {
		case last && len(line) == 0:
			return nil
		case errors.Is(err, textfile.ErrEncoding):
			return fmt.Errorf("line %d: %w (--raw produces the bytes unchanged)", number, err)
		case err != nil && !last:
			return fmt.Errorf("read line %d: %w", number, err)
		case r.skipBlank && len(bytes.TrimSpace(line)) == 0:
			r.skipped++
			continue
		case r.checkUTF8 && r.firstNonUTF8 == 0 && !utf8.Valid(line):
			r.firstNonUTF8 = number
		}
		if err := f(line, number); err != nil {
			return err
		}
	}
	return nil
}

func (r *lineReader) readLine() (line []byte, err error) {
	for len(line) <= mostBatchBytes {
		part, err := r.in.ReadSlice('\n')
		if line = append(line, part...); err != bufio.ErrBufferFull {
			return bytes.TrimSuffix(line, []byte("\n")), err
		}
	}
	return nil, fmt.Errorf("longer than the maximum record size of %d MiB", mostBatchBytes>>20)
}

// warn reports input that the user may not have expected.
func (r *lineReader) warn(w io.Writer) {
	if r.skipped > 0 {
		fmt.Fprintf(w, "skipped %s\n", count(r.skipped, "blank line"))
	}
	if r.firstNonUTF8 > 0 {
		fmt.Fprintf(w, "line %d is the first that is not UTF-8; such lines were produced without conversion\n", r.firstNonUTF8)
	}
}
