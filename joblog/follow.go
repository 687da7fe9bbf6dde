package joblog

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"path/filepath"
	"sync"

	"github.com/fsnotify/fsnotify"
)

// Follow yields the records of the log at path, starting at offset, and waits for new ones. It stops once done is
// closed and all earlier records have been yielded. The log need not exist yet, but its directory must. An error
// from ctx or the file ends the sequence.
func Follow(ctx context.Context, path string, offset int64, done <-chan struct{}) iter.Seq2[Line, error] {
	return func(yield func(Line, error) bool) {
		path = filepath.Clean(path)
		wake, unsubscribe, err := sharedWatcher.subscribe(path)
		if err != nil {
			yield(Line{}, err)
			return
		}
		defer unsubscribe()
		f := follower{path: path, offset: offset}
		defer f.close()
		for {
			ended := isClosed(done) // checked before reading, so that no final record is missed
			if more, err := f.drain(ctx, yield); err != nil {
				yield(Line{}, err)
				return
			} else if !more || ended {
				return
			}
			select {
			case <-wake:
			case <-done:
			case <-ctx.Done():
				yield(Line{}, ctx.Err())
				return
			}
		}
	}
}

type follower struct {
	path   string
	offset int64
	reader *Reader // nil until the log exists
}

// drain yields the available records. more is false if the consumer stopped.
func (f *follower) drain(ctx context.Context, yield func(Line, error) bool) (more bool, err error) {
	if f.reader == nil {
		f.reader, err = Open(f.path, f.offset)
		if errors.Is(err, fs.ErrNotExist) {
			return true, nil
		}
		if err != nil {
			return false, err
		}
	}
	for {
		line, err := f.reader.Next()
		if errors.Is(err, io.EOF) {
			return true, nil
		}
		if err != nil {
			return false, err
		}
		if err := ctx.Err(); err != nil {
			return false, err
		}
		if !yield(line, nil) {
			return false, nil
		}
	}
}

func (f *follower) close() {
	if f.reader != nil {
		_ = f.reader.Close()
	}
}

func isClosed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// sharedWatcher serves all followers in this process, because the kernel allows each user only a few inotify
// instances (128 by default). It holds an instance only while there are followers.
var sharedWatcher watchHub

type watchHub struct {
	mu      sync.Mutex
	current *watchInstance // nil while there are no followers
}

type watchInstance struct {
	watcher   *fsnotify.Watcher
	loop      sync.WaitGroup
	followers map[string]map[string]map[chan struct{}]bool // by directory, then by path
}

// subscribe returns a channel that is signaled whenever the file at path or its directory changes. The last call of
// unsubscribe closes the watcher and waits for its goroutine.
func (h *watchHub) subscribe(path string) (wake chan struct{}, unsubscribe func(), err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.current == nil {
		w, err := fsnotify.NewWatcher()
		if err != nil {
			return nil, nil, err
		}
		inst := &watchInstance{watcher: w, followers: make(map[string]map[string]map[chan struct{}]bool)}
		inst.loop.Go(func() { h.run(inst) })
		h.current = inst
	}
	inst, dir := h.current, filepath.Dir(path)
	if inst.followers[dir] == nil {
		if err := inst.watcher.Add(dir); err != nil {
			if len(inst.followers) == 0 {
				h.current = nil // so that no other follower can pick it up
				h.mu.Unlock()
				_ = inst.watcher.Close()
				inst.loop.Wait()
				h.mu.Lock()
			}
			return nil, nil, &fs.PathError{Op: "watch", Path: dir, Err: err}
		}
		inst.followers[dir] = make(map[string]map[chan struct{}]bool)
	}
	if inst.followers[dir][path] == nil {
		inst.followers[dir][path] = make(map[chan struct{}]bool)
	}
	wake = make(chan struct{}, 1)
	inst.followers[dir][path][wake] = true
	return wake, func() { h.unsubscribe(inst, dir, path, wake) }, nil
}

func (h *watchHub) unsubscribe(inst *watchInstance, dir, path string, wake chan struct{}) {
	h.mu.Lock()
	delete(inst.followers[dir][path], wake)
	if len(inst.followers[dir][path]) == 0 {
		delete(inst.followers[dir], path)
	}
	if len(inst.followers[dir]) == 0 {
		delete(inst.followers, dir)
		_ = inst.watcher.Remove(dir) // the directory and its watch may already be gone
	}
	last := len(inst.followers) == 0
	if last {
		h.current = nil
	}
	h.mu.Unlock()
	if last {
		_ = inst.watcher.Close()
		inst.loop.Wait()
	}
}

// run wakes followers until the watcher is closed.
func (h *watchHub) run(inst *watchInstance) {
	for {
		select {
		case event, ok := <-inst.watcher.Events:
			if !ok {
				return
			}
			h.wake(inst, event.Name)
		case _, ok := <-inst.watcher.Errors: // events were lost
			if !ok {
				return
			}
			h.wake(inst, "")
		}
	}
}

// wake signals the followers of path, or all followers if path is empty.
func (h *watchHub) wake(inst *watchInstance, path string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for dir, paths := range inst.followers {
		if path != "" && dir != filepath.Dir(path) && dir != path {
			continue
		}
		for name, wakes := range paths {
			if path != "" && name != path && dir != path {
				continue
			}
			for wake := range wakes {
				select {
				case wake <- struct{}{}:
				default: // a signal is already pending
				}
			}
		}
	}
}
