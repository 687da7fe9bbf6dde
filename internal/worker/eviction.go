package worker

import (
	"context"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/runner"
)

// FileStore is a local blob store whose least recently used files can be evicted.
type FileStore interface {
	List() ([]blob.Info, error)
	Free(bytes int64) (int64, error)
}

// evictionSources returns everything that the runner may delete from when the disk fills up.
func (w *Worker) evictionSources(stores map[string]FileStore) []runner.EvictionSource {
	sources := []runner.EvictionSource{w.mirrorSource()}
	for name, store := range stores {
		sources = append(sources, storeSource(name, store))
	}
	return sources
}

// mirrorSource offers the git mirrors that no job is using.
func (w *Worker) mirrorSource() runner.EvictionSource {
	return runner.EvictionSource{
		Name: "mirrors",
		List: func(context.Context) (list []runner.Evictable, err error) {
			for _, m := range w.Mirrors.Idle(w.ObjectDirsInUse()) {
				list = append(list, runner.Evictable{Bytes: max(1, m.Bytes), Used: m.Used})
			}
			return list, nil
		},
		Free: func(_ context.Context, bytes int64) (int64, error) {
			return w.Mirrors.Evict(bytes, w.ObjectDirsInUse())
		},
	}
}

// storeSource offers the files of a store. The list includes files that are too new to be evicted. That is harmless,
// because the runner gets to the newest files last.
func storeSource(name string, store FileStore) runner.EvictionSource {
	return runner.EvictionSource{
		Name: name,
		List: func(context.Context) (list []runner.Evictable, err error) {
			all, err := store.List()
			for _, b := range all {
				list = append(list, runner.Evictable{Bytes: max(1, b.Size), Used: b.UsedAt})
			}
			return list, err
		},
		Free: func(_ context.Context, bytes int64) (int64, error) { return store.Free(bytes) },
	}
}
