package registry

// The library rejects a token server or a redirect whose host is a private IP address, and has no option to allow one.
// Registries on a private network use both. The client therefore replaces each address that it accepts by a host name,
// and restores the address in the library's next request.

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// realmOrigin matches the scheme and host of the token server in a challenge.
var realmOrigin = lazyregexp.New(`(?i)\brealm="(https?://[^/?#"]+)`)

// origin is the scheme and host of a URL.
type origin struct{ scheme, host string }

// addAliases replaces the accepted addresses in the headers that the library would reject.
func (c *Client) addAliases(resp *http.Response) {
	req := resp.Request
	if strings.HasSuffix(req.URL.Path, "/v2/") { // the library takes the token server only from this response
		challenges := resp.Header.Values("WWW-Authenticate")
		for i, challenge := range challenges {
			challenges[i] = c.withTokenServerAlias(challenge, resp)
		}
	}

	if req.Method == http.MethodGet { // the library follows the redirects of a push, and narwhal those of a download
		return
	}
	location, err := resp.Location()
	if err == nil && location.Hostname() != req.URL.Hostname() && isAcceptedAddress(location, resp) {
		resp.Header.Set("Location", c.alias(location).String())
	}
}

// withTokenServerAlias returns a challenge of resp, with an alias for the token server if it needs one.
func (c *Client) withTokenServerAlias(challenge string, resp *http.Response) string {
	match := realmOrigin.FindStringSubmatch(challenge)
	if match == nil {
		return challenge
	}
	server, err := url.Parse(match[1])
	if err != nil || server.Host == resp.Request.URL.Host {
		return challenge
	}

	// The library also rejects a token server without TLS for a registry that has TLS.
	lacksTLS := server.Scheme == "http" && resp.TLS != nil && c.isInsecure(server.Host)
	if !lacksTLS && !isAcceptedAddress(server, resp) {
		return challenge
	}
	return strings.Replace(challenge, match[0], `realm="`+c.alias(server).String(), 1)
}

// isAcceptedAddress reports whether the host of target is an IP address to which the sender of resp may refer.
func isAcceptedAddress(target *url.URL, resp *http.Response) bool {
	address, err := netip.ParseAddr(target.Hostname())
	if err != nil {
		return false
	}

	peer, _ := peerOf(resp)
	sender, err := netip.ParseAddrPort(peer)
	return err == nil && mayReferTo(sender.Addr().Unmap(), address.Unmap())
}

// mayReferTo reports whether target is a private or loopback address to which a registry may refer its clients. A public
// registry may not, and no registry may refer to a link-local address.
func mayReferTo(registry, target netip.Addr) bool {
	if registry.IsLoopback() {
		return target.IsLoopback() || target.IsPrivate()
	}
	return registry.IsPrivate() && target.IsPrivate()
}

// alias returns u with a scheme and a host that the library accepts.
func (c *Client) alias(u *url.URL) *url.URL {
	sum := sha256.Sum256([]byte(u.Scheme + "://" + u.Host))
	aliased := *u
	aliased.Scheme = "https"
	aliased.Host = fmt.Sprintf("%x.alias.invalid", sum[:8])

	c.aliases.Store(aliased.Host, origin{u.Scheme, u.Host})
	return &aliased
}

// resolveAlias returns req, or a copy with the original scheme and host if its host is an alias.
func (c *Client) resolveAlias(req *http.Request) *http.Request {
	stored, _ := c.aliases.Load(req.URL.Host)
	original, isAlias := stored.(origin)
	if !isAlias {
		return req
	}

	req = req.Clone(req.Context())
	req.URL.Scheme = original.scheme
	req.URL.Host = original.host
	req.Host = ""
	return req
}
