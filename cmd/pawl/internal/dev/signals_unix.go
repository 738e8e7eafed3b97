//go:build unix

package dev

import (
	"os"
	"syscall"
)

// The signals with which --chaos pauses and resumes a node.
var pauseSignal, resumeSignal os.Signal = syscall.SIGSTOP, syscall.SIGCONT
