package main

import (
	"os"
	"syscall"
)

// signalProcess is syscall.Kill, which Windows lacks.
func signalProcess(pid int, signal syscall.Signal) error {
	process, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	defer process.Release()
	return process.Signal(signal)
}
