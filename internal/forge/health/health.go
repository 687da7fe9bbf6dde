// Package health describes the problems of a forge connection that nothing else reports: a webhook that does not
// arrive, a token that is about to expire, and a low quota. The API, the web UI and `narwhal doctor` show the same
// text.
//
// Invariant: it reads only its arguments. It sends no request and resolves no name.
//
// Start reading at Undelivered.
package health

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/origin"
)

// Problem is a warning for users.
type Problem struct{ Cause, Fix string }

// String returns the cause and the fix on one line.
func (p Problem) String() string { return p.Cause + "; " + p.Fix }

// Undelivered returns the probable reason why a repository's registered webhook has never delivered. ok is false if it
// has delivered, or if the repository has none. The text does not name the repository.
func Undelivered(s *fsm.State, r *fsm.Repo) (p Problem, ok bool) {
	forge, _, connected := s.ConnectedForge(r.CloneURL)
	if !connected || !r.AwaitsWebhook || r.Link == nil || r.Link.WebhookURL == "" {
		return Problem{}, false
	}
	if p, ok = Blocked(forge, r.Link.WebhookURL, r.Link.LocalAddress); !ok {
		p = Problem{
			Cause: fmt.Sprintf("%s cannot deliver to %s", forge.Connection.Product, r.Link.WebhookURL),
			Fix:   "after a push, read the error in `narwhal hooks list` or in the webhook's deliveries at the forge",
		}
	}
	p.Cause = "nothing was pushed yet, or " + p.Cause
	return p, true
}

// Blocked returns why a connected forge probably cannot send webhooks to hookURL. localAddress is a private or loopback
// address of that URL's host, or "".
func Blocked(forge *fsm.NotificationTarget, hookURL, localAddress string) (p Problem, ok bool) {
	u, err := url.Parse(hookURL)
	if err != nil {
		return Problem{}, false
	}
	host, web := u.Hostname(), forge.Connection.WebURL
	where := host + " is a local address"
	if localAddress != "" && localAddress != host {
		where = host + " resolves to the local address " + localAddress
	}
	switch {
	case origin.IsLoopback(hookURL) && !origin.IsLoopback(web), localAddress != "" && origin.Forge(web) != "":
		return Problem{
			Cause: fmt.Sprintf("%s cannot reach %s, because %s", forge.Short(), hookURL, where),
			Fix:   "connect again with --public-url, or poll the repositories with --poll",
		}, true
	case localAddress == "" && !origin.IsLoopback(hookURL), forge.Kind == fsm.KindGitHub:
		return Problem{}, false
	}
	return Problem{
		Cause: fmt.Sprintf("%s blocks webhooks to local addresses by default, and %s", forge.Connection.Product, where),
		Fix:   fmt.Sprintf("its administrator must allow %s %s", host, allowLists[forge.Kind]),
	}, true
}

// allowLists has the location of each forge's setting that allows webhooks to local hosts.
var allowLists = map[fsm.TargetKind]string{
	fsm.KindGitLab: "under Admin > Settings > Network > Outbound requests",
	fsm.KindGitea:  "in ALLOWED_HOST_LIST, in the [webhook] section of app.ini",
}

// expiryNotice is how long before its expiry a token gets a warning. It is well below GitHub's and GitLab's default
// lifetime of 30 days.
const expiryNotice = 14 * 24 * time.Hour

// TokenExpiry returns a problem if the token of a forge expires soon or has expired. at is zero if it never expires.
// webURL is empty if the forge is not connected.
func TokenExpiry(address, webURL string, at, now time.Time) (p Problem, ok bool) {
	if at.IsZero() || at.Sub(now) > expiryNotice {
		return Problem{}, false
	}
	verb := "expires"
	if !at.After(now) {
		verb = "expired"
	}
	return Problem{
		Cause: fmt.Sprintf("the token for %s %s on %s", address, verb, at.UTC().Format("2006-01-02 at 15:04 UTC")),
		Fix:   "create a new token and store it with " + TokenCommand(address, webURL),
	}, true
}

// TokenCommand returns the command that replaces the token of a forge, in backquotes. webURL is empty if the forge is
// not connected.
func TokenCommand(address, webURL string) string {
	if scheme, _, connected := strings.Cut(webURL, ":"); connected {
		return "`narwhal forge connect " + scheme + "://" + address + "`"
	}
	return "`narwhal forge set " + address + "`"
}

// Quota is the rate limit of a token, or of an installation of a GitHub App, in requests.
type Quota struct {
	Forge        string // its address
	Installation string // the account, or "" for a token

	Limit, Remaining int
	ResetAt          time.Time
}

// String describes the remaining requests.
func (q Quota) String() string {
	user := "the token for " + q.Forge
	if q.Installation != "" {
		user = fmt.Sprintf("the App's installation on %s at %s", q.Installation, q.Forge)
	}
	return fmt.Sprintf("%s has %d of %d requests left until %s", user, q.Remaining, q.Limit, q.ResetAt.UTC().Format("15:04 UTC"))
}

// Low returns a problem if less than a fifth of the quota is left.
func (q Quota) Low() (p Problem, ok bool) {
	if 5*q.Remaining >= q.Limit {
		return Problem{}, false
	}

	p.Cause = q.String() + "; at 0, commit statuses wait"
	p.Fix = "all tokens of its user share the quota; use a separate account, or connect a GitHub App"
	if q.Installation != "" {
		p.Fix = "the tokens of jobs share the quota; give a job that makes many requests another token, as a secret"
	}
	return p, true
}
