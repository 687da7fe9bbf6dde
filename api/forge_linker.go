package api

import (
	"context"
	"net"
	"net/url"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/repos"
	"github.com/codepr/narwhal/internal/origin"
)

// linkerOf returns the optional methods of a ForgeAPI.
func linkerOf(forges ForgeAPI) repos.Linker {
	if linker, ok := forges.(repos.Linker); ok {
		return linker
	}
	return basicLinker{forges}
}

// basicLinker serves a ForgeAPI that has only the released methods. It finds no IDs, and resolves no names.
type basicLinker struct{ forges ForgeAPI }

var _ repos.Linker = basicLinker{}

func (l basicLinker) Identify(ctx context.Context, forge *fsm.ForgeCredentials, path string) (id, rootURL string, err error) {
	return "", "", l.forges.CheckRepository(ctx, forge, path)
}

func (basicLinker) SetAppWebhook(context.Context, *fsm.ForgeCredentials, string, string) []string {
	return nil
}

func (basicLinker) LocalAddress(_ context.Context, text string) string {
	if u, err := url.Parse(text); err == nil && (origin.IsLoopback(text) || net.ParseIP(u.Hostname()).IsPrivate()) {
		return u.Hostname()
	}
	return ""
}
