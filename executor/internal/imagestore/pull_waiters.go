package imagestore

import "sync"

// pullWaiters tracks the attempts that wait for each image pull. Progress is written to the log of every waiting
// attempt, not only the one that started the pull.
type pullWaiters struct {
	mu     sync.Mutex
	byPull map[string]map[*imageRequest]bool
}

// join registers an attempt for the progress of a pull. After leave returns, nothing more is written to its log.
func (w *pullWaiters) join(pull string, r *imageRequest) (leave func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byPull == nil {
		w.byPull = make(map[string]map[*imageRequest]bool)
	}
	if w.byPull[pull] == nil {
		w.byPull[pull] = make(map[*imageRequest]bool)
	}
	w.byPull[pull][r] = true
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if delete(w.byPull[pull], r); len(w.byPull[pull]) == 0 {
			delete(w.byPull, pull)
		}
	}
}

func (w *pullWaiters) report(pull, text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for r := range w.byPull[pull] {
		r.report(text)
	}
}
