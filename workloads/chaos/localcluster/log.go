package localcluster

import (
	"strings"
	"sync"
)

const maxLogLines = 100

// LogTail keeps the last lines of a log. Each write is one line. It is safe for concurrent use.
type LogTail struct {
	mu    sync.Mutex
	lines []string
}

func (l *LogTail) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	if len(l.lines) > maxLogLines {
		l.lines = l.lines[1:]
	}
	return len(line), nil
}

func (l *LogTail) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.lines, "")
}
