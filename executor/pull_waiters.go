package executor

import "sync"

// pullWaiters tracks the attempts that wait for each image pull. Progress is written to the log of every waiting
// attempt, not only the one that started the pull.
type pullWaiters struct {
	mu     sync.Mutex
	byPull map[string]map[*Task]bool
}

// join registers an attempt for the progress of a pull. After leave returns, nothing more is written to its log.
func (a *pullWaiters) join(pull string, t *Task) (leave func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byPull == nil {
		a.byPull = make(map[string]map[*Task]bool)
	}
	if a.byPull[pull] == nil {
		a.byPull[pull] = make(map[*Task]bool)
	}
	a.byPull[pull][t] = true
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if delete(a.byPull[pull], t); len(a.byPull[pull]) == 0 {
			delete(a.byPull, pull)
		}
	}
}

func (a *pullWaiters) report(pull string, logLimit int64, text string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for t := range a.byPull[pull] {
		t.logf(logLimit, "%s", text)
	}
}
