package executor

import "sync"

// pullWaiters tracks the attempts that wait for each image pull. Progress is written to the log of every waiting
// attempt, not only the one that started the pull.
type pullWaiters struct {
	mu     sync.Mutex
	byPull map[string]map[*Task]bool
}

// join registers an attempt for the progress of a pull. After leave returns, nothing more is written to its log.
func (w *pullWaiters) join(pull string, t *Task) (leave func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byPull == nil {
		w.byPull = make(map[string]map[*Task]bool)
	}
	if w.byPull[pull] == nil {
		w.byPull[pull] = make(map[*Task]bool)
	}
	w.byPull[pull][t] = true
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if delete(w.byPull[pull], t); len(w.byPull[pull]) == 0 {
			delete(w.byPull, pull)
		}
	}
}

func (w *pullWaiters) report(pull string, logLimit int64, text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for t := range w.byPull[pull] {
		t.logf(logLimit, "%s", text)
	}
}
