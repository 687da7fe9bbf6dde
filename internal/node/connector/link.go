package connector

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/forge/repos"
	"github.com/codepr/narwhal/internal/lib/errmark"
	"github.com/codepr/narwhal/internal/origin"
)

var _ repos.Linker = (*Connector)(nil)

// Identify implements repos.Linker.
func (c *Connector) Identify(ctx context.Context, creds *fsm.ForgeCredentials, path string) (id, rootURL string, err error) {
	fix := "check the path, and give the connected account access to the repository"
	if creds.AppID != 0 {
		fix = "check the path, and install the App on the repository"
	}
	err = c.call(creds, "find "+path+" at the forge", fix, func(client forge.Client) error {
		found, err := client.Repository(ctx, path)
		if found.ID > 0 {
			id, rootURL = strconv.FormatInt(found.ID, 10), origin.RootURL(found.CloneURL, found.Path)
		}
		return err
	})
	return id, rootURL, err
}

// ErrOutage is returned if the forge's API does not respond, fails, or has reached a rate limit.
var ErrOutage = errors.New("the forge's API is unavailable")

func isOutage(err error) bool {
	if err == nil || errors.Is(err, context.Canceled) {
		return false
	}

	code := forge.StatusCode(err)
	return code == 0 || code/100 == 5 || code == http.StatusRequestTimeout || code == http.StatusTooManyRequests
}

// CheckIdentity asks the forge for the ID of a linked repository. It returns origin.ErrReplaced, ErrOutage, or another
// error if the forge refuses the request.
func (c *Connector) CheckIdentity(ctx context.Context, s *fsm.State, r *fsm.Repo) error {
	connected, path, ok := s.ConnectedForge(r.CloneURL)
	if !ok || r.Link == nil || r.ForgeID == "" {
		return nil
	}

	var id string
	var requestErr error
	const fix = "give the connected account or App access to the repository"
	err := c.call(s.ForgeCredentials(connected), "confirm the ID of "+path+" at the forge", fix, func(client forge.Client) error {
		found, err := forge.Locate(ctx, client, path)
		id = strconv.FormatInt(found.ID, 10)
		requestErr = err
		return err
	})

	if outage := forge.Outage(requestErr); outage != nil {
		err = fmt.Errorf("cannot confirm the ID of %s at the forge: %w", path, outage)
	}
	if isOutage(requestErr) {
		return errmark.With(err, ErrOutage)
	}
	if err != nil {
		return err
	}
	return origin.CheckID(r, path, id)
}

// LookupFunc resolves a host name, as net.Resolver.LookupNetIP does.
type LookupFunc func(ctx context.Context, network, host string) ([]netip.Addr, error)

// lookupTimeout is short, because the result only adds a warning.
const lookupTimeout = 2 * time.Second

// sharedAddresses is the range of carrier-grade NAT and of VPNs such as Tailscale. GitLab blocks it too.
var sharedAddresses = netip.MustParsePrefix("100.64.0.0/10")

// LocalAddress implements repos.Linker. One local address among several is enough, as it is for GitLab.
func (c *Connector) LocalAddress(ctx context.Context, text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return ""
	}
	for _, addr := range c.resolve(ctx, u.Hostname()) {
		if addr = addr.Unmap(); !addr.IsGlobalUnicast() || addr.IsPrivate() || sharedAddresses.Contains(addr) {
			return addr.String()
		}
	}
	return ""
}

// resolve returns the addresses of a host. A name that this node cannot resolve has none.
func (c *Connector) resolve(ctx context.Context, host string) []netip.Addr {
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{addr}
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addrs, _ := c.lookup(ctx, "ip", host)
	return addrs
}
