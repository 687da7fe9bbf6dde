package runner

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/cachekey"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// workflowKey returns a key of a request as it is stored in the cache index.
func workflowKey(r channel.Request, key string) string {
	switch {
	case r.Layers:
		return cachekey.Layers(runtime.GOARCH, "action-"+key) // not those of the build steps, which may push with stored logins
	case r.Tools:
		return cachekey.Tools(runtime.GOARCH, key)
	}
	return cachekey.Versioned(r.Version, key)
}

func (s *channelServer) restoreCache(ctx context.Context, r channel.Request) (channel.Response, error) {
	if err := r.CheckKeys(); err != nil {
		return channel.Response{}, err
	}
	e, found, err := s.findCache(ctx, r)
	if err != nil || !found {
		return channel.Response{}, err
	}
	file, err := s.stageOnce(ctx, e)
	return channel.Response{Found: true, Key: strings.TrimPrefix(e.Key, workflowKey(r, "")), File: file}, err
}

// stageOnce places a cache in the input directory, unless it is there, and returns its name.
func (s *channelServer) stageOnce(ctx context.Context, e fsm.CacheEntry) (file string, err error) {
	file, staged := s.isStaged(e.Blob)
	if !staged {
		err = s.useCache(ctx, &s.task, e, file, s.logf)
	}
	if errors.Is(err, ErrNoBlob) {
		err = fmt.Errorf("the archive is lost and will be rebuilt: %w", err)
	}
	return file, err
}

// findCache applies GitHub's rules. It tries all keys in one scope before the next scope. Each key, also the first,
// matches exactly or else as a prefix of the newest cache.
func (s *channelServer) findCache(ctx context.Context, r channel.Request) (fsm.CacheEntry, bool, error) {
	repo, exact := s.task.Work.Commit.Repo, workflowKey(r, r.Key)
	if r.Tools || r.Layers {
		return s.caches.Find(ctx, repo, s.task.Work.Scopes, exact, nil)
	}
	prefixes := []string{exact}
	for _, key := range r.RestoreKeys {
		prefixes = append(prefixes, workflowKey(r, key))
	}
	for _, scope := range s.task.Work.Scopes {
		e, found, err := s.caches.Find(ctx, repo, []string{scope}, exact, prefixes)
		if err != nil {
			return e, false, err
		}
		if !found {
			continue
		}
		i := slices.IndexFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(e.Key, prefix) })
		if i <= 0 || e.Key == prefixes[i] {
			return e, true, nil
		}
		return s.caches.Find(ctx, repo, []string{scope}, prefixes[i], prefixes[i:i+1])
	}
	return fsm.CacheEntry{}, false, nil
}

func (s *channelServer) checkCache(ctx context.Context, r channel.Request) (channel.Response, error) {
	scopes := s.task.Work.Scopes
	if err := r.CheckKeys(); err != nil || len(scopes) == 0 {
		return channel.Response{}, err
	}
	_, found, err := s.caches.Find(ctx, s.task.Work.Commit.Repo, scopes[:1], workflowKey(r, r.Key), nil)
	return channel.Response{Found: found}, err
}

func (s *channelServer) saveCache(ctx context.Context, r channel.Request, file string) error {
	s.saved++
	if s.saved > channel.MaxCaches {
		return fmt.Errorf("a job can save at most %d caches", channel.MaxCaches)
	}
	if err := r.CheckKeys(); err != nil || len(s.task.Work.Scopes) == 0 {
		return err
	}
	pending := pendingCache{Key: workflowKey(r, r.Key), Scope: s.task.Work.Scopes[0], File: file, Replace: r.Tools || r.Layers}
	return s.collectCache(ctx, s.task, pending)
}
