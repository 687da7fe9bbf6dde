package repos

import (
	"context"

	"github.com/codepr/narwhal/fsm"
)

// Linker finds the facts that a repository's link to its forge holds. It is an optional part of api.ForgeAPI, which is
// released and cannot get further methods.
type Linker interface {
	// Identify returns the forge's ID of the repository with this path, and the start page that the forge names in the
	// repository's clone URL. It fails unless the credentials can see the repository.
	Identify(ctx context.Context, forge *fsm.ForgeCredentials, path string) (id, rootURL string, err error)
	// LocalAddress returns a private or loopback address of a URL's host. It returns "" if the host has none, or cannot
	// be resolved.
	LocalAddress(ctx context.Context, url string) string
	// SetAppWebhook gives a GitHub App's own webhook the secret, if its URL has the path of url. It returns warnings if
	// the App writes check runs, and their re-run buttons may not work.
	SetAppWebhook(ctx context.Context, forge *fsm.ForgeCredentials, url, secret string) (warnings []string)
}
