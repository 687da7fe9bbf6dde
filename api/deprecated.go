package api

import (
	"context"
	"net/http"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog/book"
)

// Deprecated: Use [BlobReplicator].
//
//go:fix inline
type Giver = BlobReplicator

// Deprecated: Use [ReplicateRequest].
//
//go:fix inline
type GiveCall = ReplicateRequest

// Deprecated: Use [ReplicatePath].
//
//go:fix inline
const GivePath = ReplicatePath

// Deprecated: Use [ShellOpener].
//
//go:fix inline
type Rooms = ShellOpener

// Told is the field name under which [Forge] and [Webhook] embed DeliveryStats.
//
// Deprecated: Use [DeliveryStats].
type Told = DeliveryStats

// Deprecated: Use [UnreachableNode].
//
//go:fix inline
type Unasked = UnreachableNode

// Deprecated: Use [CreatedToken].
//
//go:fix inline
type MadeToken = CreatedToken

// Deprecated: Use [PageFailover].
//
//go:fix inline
type Onward = PageFailover

// Deprecated: Use [Server.PageFailover].
//
//go:fix inline
func (s *Server) Onward(r *http.Request) PageFailover { return s.PageFailover(r) }

// Deprecated: Use [BuildFilter.Matches].
//
//go:fix inline
func (f BuildFilter) Takes(b *fsm.Build) bool { return f.Matches(b) }

// Deprecated: Use [TimelineEvent].
//
//go:fix inline
type Moment = TimelineEvent

// Deprecated: Use [OriginInput].
//
//go:fix inline
type AskedAt = OriginInput

// Deprecated: Use [RepoInput].
//
//go:fix inline
type OfRepo = RepoInput

// Deprecated: Use [ForgeHookURLs].
//
//go:fix inline
func HooksAt(base string) []ForgeHook { return ForgeHookURLs(base) }

// Deprecated: Use [BadgeURL].
//
//go:fix inline
func BadgeAt(base string, repo string) string { return BadgeURL(base, repo) }

// Deprecated: Use [CacheRequest].
//
//go:fix inline
type CacheCall = CacheRequest

// Deprecated: Use [HeadsRequest].
//
//go:fix inline
type HeadsCall = HeadsRequest

// Deprecated: Use [SealResult].
//
//go:fix inline
type SealAnswer = SealResult

// Deprecated: Use [SealRecorded].
//
//go:fix inline
const SealEntered = SealRecorded

// Deprecated: Use [SealRejected].
//
//go:fix inline
const SealRefused = SealRejected

// Deprecated: Use [ShellSessionsPath].
//
//go:fix inline
const VisitsPath = ShellSessionsPath

// Deprecated: Use [BundlePath].
//
//go:fix inline
func NodePath(digest string) string { return BundlePath(digest) }

// Deprecated: Use [MaxCrashDowntime].
//
//go:fix inline
const MaxDown = MaxCrashDowntime

// Deprecated: Use [Server.LogIndex].
//
//go:fix inline
func (s *Server) Book(ctx context.Context, job fsm.JobID, a fsm.Attempt, upTo int) (*book.Index, error) {
	return s.LogIndex(ctx, job, a, upTo)
}

// Deprecated: Use [Server.SetPages].
//
//go:fix inline
func (s *Server) Show(pages Pages, assets http.Handler) { s.SetPages(pages, assets) }

// Deprecated: Use [Server.HandlePage].
//
//go:fix inline
func (s *Server) Page(pattern string, handle http.HandlerFunc) { s.HandlePage(pattern, handle) }

// Deprecated: Use [Server.UnlistedRoutes].
//
//go:fix inline
func (s *Server) Unlisted() []string { return s.UnlistedRoutes() }

// Deprecated: Use [Allowed].
//
//go:fix inline
func May(ctx context.Context, route string) bool { return Allowed(ctx, route) }

// Deprecated: Use [ReturnPath].
//
//go:fix inline
func Back(r *http.Request) string { return ReturnPath(r) }

// Deprecated: Use [Estimate.Describe].
//
//go:fix inline
func (e Estimate) Words(span func(time.Duration) string) string { return e.Describe(span) }

// Deprecated: Use [NodeUsage].
//
//go:fix inline
type NodeUse = NodeUsage

// Deprecated: Use [PushResult].
//
//go:fix inline
type Pushed = PushResult
