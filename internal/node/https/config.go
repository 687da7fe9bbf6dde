package https

import (
	"fmt"
	"net/netip"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Config configures HTTPS on the API port. The zero value disables it.
type Config struct {
	Enabled bool
	// CertFile and KeyFile, if set, hold the PEM certificate chain and its private key.
	CertFile, KeyFile string
	// Names are further DNS names and IP addresses for the certificate from the cluster's CA.
	Names []string
	// HTTPListen, if set, is the host:port of a second listener that serves only plain HTTP.
	HTTPListen string
}

// Scheme returns the URL scheme of the API port.
func (c *Config) Scheme() string {
	if c.Enabled {
		return "https"
	}
	return "http"
}

var dnsName = lazyregexp.New(`^(?i)(\*\.)?[a-z0-9_]([a-z0-9_-]{0,62})(\.[a-z0-9_]([a-z0-9_-]{0,62}))*$`)

// CheckName returns an error unless name is a DNS name, a wildcard name or an IP address.
func CheckName(name string) error {
	if _, err := netip.ParseAddr(name); err != nil && (len(name) > 253 || !dnsName.MatchString(name)) {
		return fmt.Errorf("%q: want an IP address or an ASCII host name such as ci.example.com, "+
			"without a scheme or port", name)
	}
	return nil
}
