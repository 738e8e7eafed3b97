package cli

import (
	"io"
	"testing"
)

type writeCounter int

func (c *writeCounter) Write(p []byte) (int, error) {
	*c++
	return len(p), nil
}

func TestTableIsOneWrite(t *testing.T) {
	var writes writeCounter
	err := New(nil, &writes, io.Discard, nil).Print(nil, func(w io.Writer) {
		for i := range 1000 {
			Row(w, "group", i, "Empty")
		}
	})
	if err != nil || writes != 1 {
		t.Errorf("the table has taken %d writes: %v", writes, err)
	}
}
