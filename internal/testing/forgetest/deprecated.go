package forgetest

import (
	"net/http"
)

// Deprecated: Use [Forge.Override].
//
//go:fix inline
func (f *Forge) Out(respond func(w http.ResponseWriter)) { f.Override(respond) }

// Deprecated: Use [Forge.SetToken].
//
//go:fix inline
func (f *Forge) Allow(token string) { f.SetToken(token) }

// Deprecated: Use [Forge.Requests].
//
//go:fix inline
func (f *Forge) Asked() int { return f.Requests() }

// Deprecated: Use [Forge.Statuses].
//
//go:fix inline
func (f *Forge) Taken(sha string) []Status { return f.Statuses(sha) }
