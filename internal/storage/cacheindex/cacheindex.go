// Package cacheindex gives the jobs on every node access to the caches and the reusable results in the leader's state.
//
// Invariant: only the leader responds, because a lagging replica could miss an entry that another job has just saved.
//
// Start reading at [Client], which jobs use, and then [Leader].
package cacheindex

import (
	"context"
	"net/http"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// The response of both calls is nil if nothing matches, and for a change.
var (
	cacheCall  = peer.Call[cacheRequest, *fsm.CacheEntry]{Path: "/node/v1/caches"}
	resultCall = peer.Call[findResult, *fsm.JobResult]{Path: "/node/v1/results"}
)

var listCall = peer.Call[findCache, []fsm.CacheEntry]{Path: "/node/v1/caches/list"} // Key is a prefix

// cacheRequest is one cache operation. Exactly one field is set.
type cacheRequest struct {
	Find    *findCache     `json:"find,omitempty"`
	Save    *fsm.SaveCache `json:"save,omitempty"`
	Use     *fsm.UseCache  `json:"use,omitempty"`
	Drop    *fsm.DropCache `json:"drop,omitempty"`
	Holders *setHolders    `json:"holders,omitempty"` // a leader of an earlier release may reject it
}

// findCache holds the arguments of fsm.State.Cache.
type findCache struct {
	Repo    string   `json:"repo"`
	Scopes  []string `json:"scopes"`
	Key     string   `json:"key"`
	Restore []string `json:"restore,omitempty"`
}

type setHolders struct {
	Repo  string   `json:"repo"`
	Scope string   `json:"scope"`
	Key   string   `json:"key"`
	Blob  fsm.Blob `json:"blob"`
}

// findResult holds the arguments of fsm.State.JobResult.
type findResult struct {
	Repo   string   `json:"repo"`
	Scopes []string `json:"scopes"`
	Name   string   `json:"name"`
	Key    string   `json:"key"`
}

// Client implements runner.Caches and runner.Results. If a call fails, the job continues without the entry.
type Client struct{ Peers *peer.Client }

// Lister is the part of a cache index that a job needs for a build cache, in addition to runner.Caches.
type Lister interface {
	List(ctx context.Context, repo string, scopes []string, prefix string) ([]fsm.CacheEntry, error)
}

var _ Lister = Client{}

// Find returns the entry that matches key or, failing that, one of the restore prefixes.
func (c Client) Find(
	ctx context.Context, repo string, scopes []string, key string, restore []string,
) (fsm.CacheEntry, bool, error) {
	return found(cacheCall.OnLeader(ctx, c.Peers, cacheRequest{Find: &findCache{repo, scopes, key, restore}}))
}

// List returns the entries whose keys start with prefix, in the order of scopes.
func (c Client) List(ctx context.Context, repo string, scopes []string, prefix string) ([]fsm.CacheEntry, error) {
	return listCall.OnLeader(ctx, c.Peers, findCache{Repo: repo, Scopes: scopes, Key: prefix})
}

// FindResult returns the result of a job with "reuse".
func (c Client) FindResult(
	ctx context.Context, repo string, scopes []string, name, key string,
) (fsm.JobResult, bool, error) {
	return found(resultCall.OnLeader(ctx, c.Peers, findResult{repo, scopes, name, key}))
}

func found[T any](entry *T, err error) (zero T, ok bool, _ error) {
	if entry == nil || err != nil {
		return zero, false, err
	}
	return *entry, true, nil
}

// Save adds an entry.
func (c Client) Save(ctx context.Context, e fsm.CacheEntry) error {
	return c.update(ctx, cacheRequest{Save: &fsm.SaveCache{Entry: e}})
}

// Used records that a job has restored an entry.
func (c Client) Used(ctx context.Context, e fsm.CacheEntry) error {
	return c.update(ctx, cacheRequest{Use: &fsm.UseCache{Repo: e.Repo, Scope: e.Scope, Key: e.Key}})
}

// Drop deletes an entry.
func (c Client) Drop(ctx context.Context, e fsm.CacheEntry) error {
	drop := fsm.DropCache{Repo: e.Repo, Scope: e.Scope, Key: e.Key, Digest: e.Blob.Digest}
	return c.update(ctx, cacheRequest{Drop: &drop})
}

// SetHolders records the holders of an entry's blob. It does nothing if the entry has been deleted or replaced.
func (c Client) SetHolders(ctx context.Context, e fsm.CacheEntry) error {
	return c.update(ctx, cacheRequest{Holders: &setHolders{e.Repo, e.Scope, e.Key, e.Blob}})
}

func (c Client) update(ctx context.Context, request cacheRequest) error {
	_, err := cacheCall.OnLeader(ctx, c.Peers, request)
	return err
}

// Leader serves the calls of [Client] while this node is the leader.
type Leader struct {
	RequireLeader func() error // fails if this node is not the leader
	State         func() *fsm.State
	Propose       func(context.Context, fsm.Command) (fsm.Result, error)
	// Authorize, if not nil, returns an error if the caller may not make a call. Nodes may make all.
	Authorize func(context.Context, Access) error
}

// Access describes what a call reads or writes.
type Access struct {
	Repo   string
	Scopes []string
	Write  bool
	Result string    // the job's name, if the call reads results
	Blob   *fsm.Blob // the file of a new entry; Authorize may change it
}

func (l Leader) authorize(ctx context.Context, access Access) error {
	if l.Authorize == nil {
		return nil
	}
	return l.Authorize(ctx, access)
}

// access returns the Access of the request's first operation, and the request without any others.
func (r cacheRequest) access() (Access, cacheRequest) {
	switch {
	case r.Find != nil:
		return Access{Repo: r.Find.Repo, Scopes: r.Find.Scopes}, cacheRequest{Find: r.Find}
	case r.Save != nil:
		e := &r.Save.Entry
		return Access{Repo: e.Repo, Scopes: []string{e.Scope}, Write: true, Blob: &e.Blob}, cacheRequest{Save: r.Save}
	case r.Use != nil:
		return Access{Repo: r.Use.Repo, Scopes: []string{r.Use.Scope}}, cacheRequest{Use: r.Use}
	case r.Drop != nil:
		return Access{Repo: r.Drop.Repo, Scopes: []string{r.Drop.Scope}, Write: true}, cacheRequest{Drop: r.Drop}
	case r.Holders != nil:
		e := r.Holders
		return Access{Repo: e.Repo, Scopes: []string{e.Scope}, Write: true, Blob: &e.Blob}, cacheRequest{Holders: e}
	}
	return Access{}, r
}

// Register adds the routes to mux.
func (l Leader) Register(mux *http.ServeMux) {
	cacheCall.Handle(mux, l.serveCache)
	listCall.Handle(mux, func(ctx context.Context, f findCache) ([]fsm.CacheEntry, error) {
		if err := l.authorize(ctx, Access{Repo: f.Repo, Scopes: f.Scopes}); err != nil {
			return nil, err
		}
		return l.State().CachesWithPrefix(f.Repo, f.Scopes, f.Key), l.RequireLeader()
	})
	resultCall.Handle(mux, func(ctx context.Context, f findResult) (*fsm.JobResult, error) {
		if err := l.authorize(ctx, Access{Repo: f.Repo, Scopes: f.Scopes, Result: f.Name}); err != nil {
			return nil, err
		}
		if result, ok := l.State().JobResult(f.Repo, f.Scopes, f.Name, f.Key); ok {
			return result, l.RequireLeader()
		}
		return nil, l.RequireLeader()
	})
}

func (l Leader) serveCache(ctx context.Context, request cacheRequest) (*fsm.CacheEntry, error) {
	access, request := request.access()
	if err := l.authorize(ctx, access); err != nil {
		return nil, err
	}
	if f := request.Find; f != nil {
		if entry, ok := l.State().Cache(f.Repo, f.Scopes, f.Key, f.Restore); ok {
			return &entry, l.RequireLeader()
		}
		return nil, l.RequireLeader()
	}
	c := fsm.Command{SaveCache: request.Save, UseCache: request.Use, DropCache: request.Drop}
	if e := request.Holders; e != nil {
		ref := fsm.BlobRef{Kind: fsm.BlobCache, Repo: e.Repo, Scope: e.Scope, Key: e.Key}
		c.RehomeBlob = &fsm.SetBlobHolders{Ref: ref, Digest: e.Blob.Digest, Holders: e.Blob.Holders}
	}
	_, err := l.Propose(ctx, c)
	return nil, err
}
