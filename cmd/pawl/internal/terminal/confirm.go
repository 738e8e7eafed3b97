package terminal

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/pawlbroker/pawl/broker/textfile"
)

// Confirm asks the operator whether to apply a plan. The end of the input and an interrupt both mean no.
func Confirm(ctx context.Context, in io.Reader, out io.Writer) bool {
	fmt.Fprint(out, "Apply this plan? [yes/no] ")
	input := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(textfile.NewReader(io.LimitReader(in, 1<<10))).ReadString('\n')
		input <- line
	}()
	var line string
	select {
	case line = <-input:
	case <-ctx.Done():
	}
	// End the prompt's line if the operator did not.
	if !strings.HasSuffix(line, "\n") {
		fmt.Fprintln(out)
	}
	line = strings.ToLower(strings.TrimSpace(line))
	return line == "yes" || line == "y"
}
