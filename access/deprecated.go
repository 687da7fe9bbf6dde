package access

import (
	"net/http"
)

// Deprecated: Use [ErrNoCredentials].
var ErrNothing = ErrNoCredentials

// Deprecated: Use [ErrInvalidToken].
var ErrUnknown = ErrInvalidToken

// Deprecated: Use [TokenLookup].
//
//go:fix inline
type Grants = TokenLookup

// Deprecated: Use [Anonymous].
//
//go:fix inline
func Anybody(open []string) Caller { return Anonymous(open) }

// Deprecated: Use [Caller.Authenticated].
//
//go:fix inline
func (c Caller) Known() bool { return c.Authenticated() }

// Deprecated: Use [Caller.CanSee].
//
//go:fix inline
func (c Caller) Sees(repo string) bool { return c.CanSee(repo) }

// Deprecated: Use [Caller.ClusterWide].
//
//go:fix inline
func (c Caller) Whole() bool { return c.ClusterWide() }

// Deprecated: Use [Requirement].
//
//go:fix inline
type Need = Requirement

// Deprecated: Use [Requirement.DenialReason].
//
//go:fix inline
func (r Requirement) Refuses(c Caller) string { return r.DenialReason(c) }

// Deprecated: Use [ValidScope].
//
//go:fix inline
func Scope(text string) bool { return ValidScope(text) }

// Deprecated: Use [ClearSessionCookie].
//
//go:fix inline
func NoSession() *http.Cookie { return ClearSessionCookie() }
