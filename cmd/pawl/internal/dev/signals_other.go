//go:build !unix

package dev

import "os"

// Processes cannot be paused on this system.
var pauseSignal, resumeSignal os.Signal
