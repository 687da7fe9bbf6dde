package api

import (
	"context"
	"net/http"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// Paths of peer routes that other packages now declare and serve. Git and images have a prefix.
//
// Deprecated: These routes are internal to a cluster.
const (
	ACMEPath    = nodePrefix + "/acme"
	AuditPath   = nodePrefix + "/audit"
	CachePath   = nodePrefix + "/caches"
	CommitsPath = nodePrefix + "/commits"
	CopiesPath  = nodePrefix + "/copies"
	GitPath     = nodePrefix + "/git/"
	HeadsPath   = nodePrefix + "/heads"
	ImagesPath  = nodePrefix + "/images/"
	ResultsPath = nodePrefix + "/results"
	SealsPath   = nodePrefix + "/seals"
)

// The requests of [CachePath] and [ResultsPath], and the result for each log in a response of [SealsPath].
//
// Deprecated: These routes are internal to a cluster.
type (
	CacheRequest struct {
		Find    *FindCache     `json:"find,omitempty"`
		Save    *fsm.SaveCache `json:"save,omitempty"`
		Use     *fsm.UseCache  `json:"use,omitempty"`
		Drop    *fsm.DropCache `json:"drop,omitempty"`
		Holders *CacheHolders  `json:"holders,omitempty"`
	}
	CacheHolders struct {
		Repo  string   `json:"repo"`
		Scope string   `json:"scope"`
		Key   string   `json:"key"`
		Blob  fsm.Blob `json:"blob"`
	}
	FindCache struct {
		Repo    string   `json:"repo"`
		Scopes  []string `json:"scopes"`
		Key     string   `json:"key"`
		Restore []string `json:"restore,omitempty"`
	}
	FindResult struct {
		Repo   string   `json:"repo"`
		Scopes []string `json:"scopes"`
		Name   string   `json:"name"`
		Key    string   `json:"key"`
	}
	SealResult string
)

// Deprecated: [SealsPath] is internal to a cluster.
const (
	SealRecorded SealResult = "entered"
	SealEarly    SealResult = "early"
	SealRejected SealResult = "refused"
)

// addDeprecatedPeerRoutes serves the released fields of Deps that PeerRoutes replaces.
func (s *Server) addDeprecatedPeerRoutes() {
	d := s.deps
	for pattern, handler := range map[string]http.Handler{
		"POST " + ACMEPath: d.ACME, "POST " + CommitsPath: d.Commits, "POST " + CopiesPath: d.Copies,
		"POST " + GitPath: d.Git, ImagesPath: d.Images, HandoffPath: d.Handoff,
	} {
		if handler != nil {
			s.reg.peer.Handle(pattern, handler)
		}
	}
	if d.PeerRoutes == nil {
		embeddedPeers{s}.register()
	}
	if d.Heads == nil {
		return
	}
	if d.Refs == nil {
		d.Refs = func(ctx context.Context, r HeadsRequest) (RemoteRefs, error) { return d.Heads(ctx, r.CloneURL) }
	}
	peer.Call[HeadsRequest, RemoteRefs]{Path: HeadsPath}.Handle(s.reg.peer, d.Refs)
}
