//go:build !unix

package chaoscmd

import (
	"errors"
	"syscall"
)

// This system has no process groups, and pawl chaos does not run on it.

func newProcessGroup() *syscall.SysProcAttr { return nil }

func signalGroup(int, syscall.Signal) error { return errors.ErrUnsupported }
