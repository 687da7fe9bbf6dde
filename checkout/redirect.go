package checkout

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Git can follow all redirects or none; it cannot restrict them to one host. narwhal therefore turns redirects off,
// reads the target from git's HTTP trace, and runs git again if the target is on the same host.

const maxRedirects = 5

var (
	redirectStatus = lazyregexp.New(`returned error: 30[12378]\b`)
	locationHeader = lazyregexp.New(`(?im)^<= Recv header: location: *(\S+)`)
)

// run runs git until it exits. If ctx ends or the timeout expires, it kills git and its child
// processes. If an argument is the URL of c.remote, run follows redirects on the same host.
func (g git) run(ctx context.Context, inv invocation, args ...string) error {
	inv, cleanup, err := g.withPolicy(ctx, inv)
	if err != nil {
		return err
	}
	defer cleanup()
	for redirects := 0; ; redirects++ {
		err := g.runRenewing(ctx, inv, args)
		gitErr, failed := errors.AsType[*gitError](err)
		if !failed || inv.remote == nil || !redirectStatus.MatchString(gitErr.stderr) {
			return err
		}
		i := slices.Index(args, inv.remote.url)
		if i < 0 {
			return err
		}
		if redirects == maxRedirects {
			return fmt.Errorf("%s redirects more than %d times; use the final URL: %w", inv.remote.url, maxRedirects, ErrInvalid)
		}
		location := g.location(ctx, *inv.remote)
		if location == "" {
			return err
		}
		target, err := inv.remote.redirect(location, g.protocols(ctx))
		if err != nil {
			return err
		}
		args = slices.Clone(args)
		inv.remote, args[i] = &target, target.url
	}
}

// finalRemote returns the last remote that r leads to by allowed redirects.
func (g git) finalRemote(ctx context.Context, r remote) remote {
	for range maxRedirects {
		location := g.location(ctx, r)
		if location == "" {
			break
		}
		target, err := r.redirect(location, g.protocols(ctx))
		if err != nil {
			break
		}
		r = target
	}
	return r
}

// location returns the Location header of the remote's response, or "" if there is none.
func (g git) location(ctx context.Context, r remote) string {
	trace := &truncatingBuffer{limit: 256 << 10} // never shown: it contains the request headers
	inv := invocation{
		gitDir: g.home, remote: &r, stderr: trace,
		env: []string{"GIT_TRACE_CURL=2", "GIT_TRACE_CURL_NO_DATA=1", "GIT_TRACE_BARE=1"},
	}
	inv, cleanup, err := g.withPolicy(ctx, inv)
	if err != nil {
		return ""
	}
	defer cleanup()
	_ = g.runOnce(ctx, inv, []string{"ls-remote", "--end-of-options", r.url, "HEAD"}) // fails because of the redirect
	if found := locationHeader.FindStringSubmatch(trace.String()); found != nil {
		return found[1]
	}
	return ""
}

// redirect returns the remote that location points to. It rejects another host or port, and a
// change from https to http.
func (r remote) redirect(location string, protocols []string) (remote, error) {
	const discovery = "/info/refs"
	from, err := url.Parse(strings.TrimSuffix(r.url, "/") + discovery)
	if err != nil {
		return remote{}, err
	}
	to, err := from.Parse(location)
	if err != nil {
		return remote{}, fmt.Errorf("%s redirects to an invalid URL: %w", r.url, ErrInvalid)
	}
	to.User, to.RawQuery, to.Fragment = nil, "", ""
	base, found := strings.CutSuffix(to.String(), discovery)
	if !found {
		return remote{}, fmt.Errorf("%s redirects to %.200q, which is not a repository: %w; %s", r.url, base, ErrAuth,
			r.accessHint())
	}
	target, err := parseRemote(base, protocols)
	if err != nil {
		return remote{}, fmt.Errorf("redirect from %s: %w", r.url, err)
	}
	if target.authority() != r.authority() || target.scheme != r.scheme && target.scheme != "https" {
		return remote{}, fmt.Errorf("%s redirects to %s: a redirect to another host or to a weaker protocol is %w; use the new URL",
			r.url, base, ErrForbidden)
	}
	target.anonymous, target.superproject = r.anonymous, r.superproject
	return target, nil
}
