package harness

import (
	"io"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use InProcess.
func Inside(serve func(name string, in io.Reader, out io.Writer)) Launcher { return InProcess(serve) }
