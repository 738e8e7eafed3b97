package mutantswitch

// This file lets a parent process control the mutants of a test binary, which never calls Set.

import (
	"fmt"
	"os"
	"runtime/metrics"
	"strconv"
	"time"
)

const (
	// MutantVariable is the environment variable with the number of the active mutant, or 0 for none.
	MutantVariable = "PAWL_MUTANT"
	// ReachedVariable is the environment variable with the name of an existing file. While no mutant is active, the
	// process appends a line with the number of each mutant that it queries.
	ReachedVariable = "PAWL_MUTANTS_REACHED"

	// MemoryLimit is how many bytes a process with mutants may use, since a mutant may allocate forever.
	MemoryLimit = 2 << 30
	// OverLimitStatus is the exit status of a process that has exceeded a limit.
	OverLimitStatus = 3
)

func init() {
	number, err := strconv.Atoi(os.Getenv(MutantVariable))
	if err != nil {
		return
	}
	active = number
	limitMemory()
	if name := os.Getenv(ReachedVariable); name != "" {
		file, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			panic(err)
		}
		onFirstQuery = func(n int) {
			if _, err := fmt.Fprintln(file, n); err != nil {
				panic(err)
			}
		}
	}
}

// limitMemory exits once the process exceeds MemoryLimit. It uses a timer, because tests may look for leaked goroutines.
func limitMemory() {
	memory := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
	metrics.Read(memory)
	if memory[0].Value.Uint64() > MemoryLimit {
		os.Exit(OverLimitStatus)
	}
	time.AfterFunc(100*time.Millisecond, limitMemory)
}
