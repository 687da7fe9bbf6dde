//go:build linux

package main

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/mail"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/node/acme"
	"github.com/codepr/narwhal/internal/node/https"
)

// tlsFlags holds the flags for HTTPS on the API port.
type tlsFlags struct {
	mode       string
	https      https.Config
	acme       acme.Config
	acmeCAFile string
}

func (c *tlsFlags) register(f *pflag.FlagSet) {
	f.StringVar(&c.mode, "tls", "",
		"serve HTTPS on --listen with a certificate from the cluster's CA (auto) or from an ACME server, whose "+
			"terms of service you then accept (acme); or off (default: off, unless --tls-cert is set)")
	f.StringVar(&c.https.CertFile, "tls-cert", "",
		"serve HTTPS on --listen with the PEM certificate chain in this `file`; reloaded when it changes")
	f.StringVar(&c.https.KeyFile, "tls-key", "", "`file` with the PEM private key of --tls-cert")
	f.StringSliceVar(&c.https.Names, "tls-name", nil,
		"another `host` for the certificate of --tls auto or acme, besides the host of --url; repeatable")
	f.StringVar(&c.https.HTTPListen, "http-listen", "",
		"also listen on this `host:port`, such as :80, for redirects to HTTPS and for ACME challenges")
	f.StringVar(&c.acme.Directory, "acme-directory", acme.LetsEncrypt,
		"`URL` of the ACME server's directory; use the same value on all nodes")
	f.StringVar(&c.acme.Email, "acme-email", "", "email `address` for the ACME account")
	f.StringVar(&c.acmeCAFile, "acme-ca-file", "",
		"trust the certificate authorities in this PEM `file` for the connection to a private ACME server")
}

// complete validates the flags and stores them in api, whose URL must already be set.
func (c *tlsFlags) complete(api *node.APIConfig) error {
	if err := c.checkCombination(); err != nil {
		return err
	}
	if !c.https.Enabled {
		return nil
	}
	for i, name := range c.https.Names {
		c.https.Names[i] = strings.TrimSuffix(strings.ToLower(strings.TrimSpace(name)), ".")
		if err := https.CheckName(c.https.Names[i]); err != nil {
			return fmt.Errorf("--tls-name %w", err)
		}
	}
	if _, _, err := net.SplitHostPort(c.https.HTTPListen); err != nil && c.https.HTTPListen != "" {
		return fmt.Errorf("--http-listen %q: want host:port, such as :80", c.https.HTTPListen)
	}
	public, err := url.Parse(api.URL)
	if err != nil || api.URL != "" && public.Scheme != "https" {
		return fmt.Errorf("--url %q: want an https URL, because the node serves HTTPS", api.URL)
	}
	api.TLS = c.https
	switch {
	case c.https.CertFile != "":
		_, err = https.LoadKeyPair(c.https.CertFile, c.https.KeyFile)
	case c.mode == "acme":
		err = c.completeACME(strings.ToLower(public.Hostname()))
		api.ACME = c.acme
	}
	return err
}

func (c *tlsFlags) checkCombination() error {
	files := c.https.CertFile != ""
	c.https.Enabled = files || c.mode == "auto" || c.mode == "acme"
	switch {
	case !slices.Contains([]string{"", "off", "auto", "acme"}, c.mode):
		return fmt.Errorf("--tls %q: want auto, acme or off; for your own certificate, use --tls-cert", c.mode)
	case files != (c.https.KeyFile != ""):
		return errors.New("--tls-cert and --tls-key must be set together; they can name the same file")
	case files && c.mode != "":
		return fmt.Errorf("--tls %s and --tls-cert are mutually exclusive", c.mode)
	case len(c.https.Names) > 0 && (files || !c.https.Enabled):
		return errors.New("--tls-name requires --tls auto or --tls acme")
	case c.https.HTTPListen != "" && !c.https.Enabled:
		return errors.New("--http-listen requires --tls or --tls-cert; without HTTPS, use --listen")
	case c.mode != "acme" && (c.acme.Email != "" || c.acmeCAFile != "" || c.acme.Directory != acme.LetsEncrypt):
		return errors.New("--acme-directory, --acme-email and --acme-ca-file require --tls acme")
	}
	return nil
}

func (c *tlsFlags) completeACME(publicHost string) error {
	for _, name := range append([]string{publicHost}, c.https.Names...) {
		if name != "" && !slices.Contains(c.acme.Names, name) {
			c.acme.Names = append(c.acme.Names, name)
		}
	}
	if email := c.acme.Email; email != "" {
		if parsed, err := mail.ParseAddress(email); err != nil || parsed.Address != email {
			return fmt.Errorf("--acme-email %q: want an address such as ops@example.com", email)
		}
	}
	if c.acmeCAFile != "" {
		data, err := os.ReadFile(c.acmeCAFile)
		if err != nil {
			return fmt.Errorf("--acme-ca-file: %w", err)
		}
		certs, err := tlstrust.Parse(data)
		if err != nil {
			return fmt.Errorf("--acme-ca-file %s: %w", c.acmeCAFile, err)
		}
		c.acme.Roots = x509.NewCertPool()
		c.acme.Roots.AppendCertsFromPEM([]byte(tlstrust.Encode(certs...)))
	}
	return c.acme.Validate()
}
