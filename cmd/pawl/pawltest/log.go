package pawltest

import (
	"strings"
	"sync"
)

const maxLogLines = 100

// logTail keeps the last lines that the nodes have logged.
type logTail struct {
	mu    sync.Mutex
	lines []string
}

func (l *logTail) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	if len(l.lines) > maxLogLines {
		l.lines = l.lines[1:]
	}
	return len(line), nil
}

func (l *logTail) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.lines, "")
}
