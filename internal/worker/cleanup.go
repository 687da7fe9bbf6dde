package worker

import (
	"context"
	"errors"
	"time"

	"github.com/codepr/narwhal/blob"
)

const (
	mirrorCheckInterval = 10 * time.Minute
	// localCopyAge is how long a remote worker at least keeps an unused copy of a cache or of artifacts.
	localCopyAge = 3 * 24 * time.Hour
)

// cleanDisk deletes unreachable git objects and unused local copies, until ctx is done. It measures ages with tickers,
// which a wrong clock does not affect.
func (w *Worker) cleanDisk(ctx context.Context) {
	mirrors, copies := time.NewTicker(mirrorCheckInterval), time.NewTicker(localCopyAge)
	defer mirrors.Stop()
	defer copies.Stop()

	listed, err := deleteUnused(w.localCopies, nil)
	for ctx.Err() == nil {
		if err != nil {
			w.log.Warn("cannot delete unused data; will retry", "error", err)
		}

		select {
		case <-ctx.Done():
		case <-mirrors.C:
			err = w.Mirrors.Prune(ctx, mirrorCheckInterval, w.ObjectDirsInUse)
		case <-copies.C:
			listed, err = deleteUnused(w.localCopies, listed)
		}
	}
}

// deleteUnused deletes the files that were not used since they were listed, and lists the others. store may be nil.
func deleteUnused(store *blob.Store, listed []blob.Info) ([]blob.Info, error) {
	if store == nil {
		return nil, nil
	}

	var errs []error
	for _, f := range listed {
		_, err := store.RemoveUnused(f)
		errs = append(errs, err)
	}

	remaining, err := store.List()
	return remaining, errors.Join(append(errs, err)...)
}
