package bubble

import (
	"strings"
	"sync"
	"testing"
	"time"
)

func TestStoppedClockIsReportedWithTheMutexWaiter(t *testing.T) {
	var mu sync.Mutex
	mu.Lock()
	var stacks string
	var once sync.Once
	Test(t, 10*time.Millisecond, func(holders string) {
		if strings.Contains(holders, "sync.Mutex.Lock") {
			once.Do(func() {
				stacks = holders
				mu.Unlock()
			})
		}
	}, func(*testing.T) {
		go time.Sleep(time.Second) // durably blocked, so not reported
		mu.Lock()
		defer mu.Unlock()
	})
	if !strings.Contains(stacks, t.Name()) || strings.Contains(stacks, "time.Sleep") {
		t.Errorf("got stacks:\n%s", stacks)
	}
}
