package runner

// This file serves the requests of package packstore. Its packs and indexes are stored as caches, so they have the same
// scopes, copies and eviction. The node does not read them.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/cachekey"
	"github.com/codepr/narwhal/internal/storage/cacheindex"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

const (
	maxIndexes  = 16 // that a job reads
	maxIDLength = 64
)

func (s *channelServer) buildKeys() cachekey.Build {
	return cachekey.ForBuildCache(runtime.GOARCH, s.task.Work.Spec)
}

func (s *channelServer) handleBuildCache(ctx, running context.Context, n int, r channel.Request) (channel.Response, error) {
	switch {
	case !usesChannel(s.task) || len(s.task.Work.Scopes) == 0:
		return channel.Response{}, errors.New("the job has no build cache")
	case len(r.Key) > maxIDLength || strings.ContainsAny(r.Key, "/\x00"):
		return channel.Response{}, errors.New("the ID is invalid")
	}
	keys := s.buildKeys()
	switch r.Op {
	case channel.FetchIndexes:
		return s.fetchIndexes(running, keys)
	case channel.FetchPack:
		e, found, err := s.caches.Find(running, s.task.Work.Commit.Repo, s.task.Work.Scopes, keys.Packs+r.Key, nil)
		if err != nil || !found {
			return channel.Response{}, err
		}
		file, err := s.stageOnce(running, e)
		return channel.Response{Found: true, File: file}, err
	case channel.SavePack:
		return channel.Response{}, s.savePack(ctx, keys.Packs+r.Key, n)
	case channel.SaveIndex:
		return channel.Response{}, s.savePack(ctx, keys.OwnIndexes+r.Key, n)
	case channel.DeletePack:
		return channel.Response{}, s.deletePack(ctx, keys.Packs+r.Key)
	case channel.DeleteIndex:
		return channel.Response{}, s.deletePack(ctx, keys.OwnIndexes+r.Key)
	}
	return channel.Response{}, fmt.Errorf("unknown operation %.40q", r.Op)
}

// fetchIndexes stages the indexes that are most likely to have the job's entries, and omits those that are unavailable.
func (s *channelServer) fetchIndexes(ctx context.Context, keys cachekey.Build) (response channel.Response, err error) {
	lister, ok := s.caches.(cacheindex.Lister)
	if !ok {
		return response, errors.New("this node cannot list caches")
	}
	scopes := s.task.Work.Scopes
	entries, err := lister.List(ctx, s.task.Work.Commit.Repo, scopes, keys.Indexes)
	if err != nil {
		return response, err
	}
	sameJob := func(e fsm.CacheEntry) bool { return strings.HasPrefix(e.Key, keys.OwnIndexes) }
	rank := func(e fsm.CacheEntry) int {
		if sameJob(e) {
			return slices.Index(scopes, e.Scope)
		}
		return len(scopes) + slices.Index(scopes, e.Scope)
	}
	slices.SortFunc(entries, func(a, b fsm.CacheEntry) int { return cmp.Or(rank(a)-rank(b), b.SavedAt.Compare(a.SavedAt)) })
	entries = entries[:min(len(entries), maxIndexes)]
	indexes := make([]channel.Index, len(entries))
	var staging errgroup.Group
	for i, e := range entries {
		staging.Go(func() error {
			file, err := s.stageOnce(ctx, e)
			if err == nil {
				indexes[i] = channel.Index{ID: path.Base(e.Key), File: file, SameJob: sameJob(e), Own: rank(e) == 0}
			}
			return err
		})
	}
	if err := staging.Wait(); err != nil && ctx.Err() == nil {
		s.logf("build cache: a part is unavailable: %v", err)
	}
	response.Indexes = slices.DeleteFunc(indexes, func(i channel.Index) bool { return i.File == "" })
	return response, nil
}

// savePack stores the pack or the index of request n.
func (s *channelServer) savePack(ctx context.Context, key string, n int) error {
	s.packs++
	if s.packs > channel.MaxPacks {
		return fmt.Errorf("a job can save at most %d packs", channel.MaxPacks)
	}
	if s.packError != nil { // an index must not replace one whose packs exist
		return s.packError
	}
	s.packError = s.collectCache(ctx, s.task, pendingCache{Key: key, Scope: s.task.Work.Scopes[0], File: channel.UploadFile(n)})
	if s.packError != nil && ctx.Err() == nil {
		s.logf("build cache: cannot save the new entries: %v", s.packError) // the supervisor does not wait for the response
	}
	return s.packError
}

// deletePack deletes a pack or an index that the job has replaced.
func (s *channelServer) deletePack(ctx context.Context, key string) error {
	if s.packError != nil {
		return s.packError
	}
	e, found, err := s.caches.Find(ctx, s.task.Work.Commit.Repo, s.task.Work.Scopes[:1], key, nil)
	if err != nil || !found {
		return err
	}
	return s.caches.Drop(ctx, e)
}
