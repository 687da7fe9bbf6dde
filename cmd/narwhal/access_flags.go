//go:build linux

package main

import (
	"fmt"
	"net/netip"

	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/access"
)

// accessFlags holds the flags for anonymous access, rate limits and trusted proxies.
type accessFlags struct {
	publicRead []string
	rateLimit  int // requests per second
	proxies    []string
	trusted    []netip.Prefix // parsed from proxies
}

func (c *accessFlags) register(f *pflag.FlagSet) {
	f.StringSliceVar(&c.publicRead, "public-read", nil,
		"let anyone read the builds and logs of this `repository` without a token; accepts acme/* and *; "+
			"repeatable")
	f.StringSliceVar(&c.proxies, "trusted-proxy", nil,
		"IP `address` or CIDR range of a reverse proxy; its X-Forwarded-For header is trusted and its writes are "+
			"forwarded to the leader; repeatable")
	f.IntVar(&c.rateLimit, "rate-limit", 1000,
		"maximum requests per second for each token, and for each address without a token; 0 means no limit")
}

func (c *accessFlags) complete() error {
	for _, repo := range c.publicRead {
		if !access.ValidScope(repo) {
			return fmt.Errorf("--public-read %q: want a repository such as acme/api, "+
				"acme/* for all of an owner's repositories, or * for all", repo)
		}
	}
	for _, text := range c.proxies {
		network, err := netip.ParsePrefix(text)
		if addr, addrErr := netip.ParseAddr(text); addrErr == nil {
			network, err = addr.Prefix(addr.BitLen())
		}
		if err != nil {
			return fmt.Errorf("--trusted-proxy %q: want an IP address such as 10.0.0.7, or a range such as 10.0.0.0/8",
				text)
		}
		c.trusted = append(c.trusted, network)
	}
	if c.rateLimit < 0 {
		return fmt.Errorf("--rate-limit %d: want 0 or more", c.rateLimit)
	}
	return nil
}
