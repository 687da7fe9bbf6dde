//go:build linux

package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/internal/node"
)

// completeTLS only validates the flags. It starts no node, so it contacts no ACME server.
func completeTLS(t *testing.T, args string) (api node.APIConfig, err error) {
	var c tlsFlags
	f := pflag.NewFlagSet("node", pflag.ContinueOnError)
	c.register(f)
	f.StringVar(&api.URL, "url", "", "")
	if err := f.Parse(strings.Fields(args)); err != nil {
		t.Fatal(err)
	}
	err = c.complete(&api)
	return api, err
}

func TestTLSFlags(t *testing.T) {
	for args, want := range map[string]string{
		"--tls on":                                       "want auto, acme or off",
		"--tls-cert a":                                   "set together",
		"--tls auto --tls-cert a --tls-key b":            "mutually exclusive",
		"--tls-cert missing.pem --tls-key b":             "--tls-cert: open missing.pem",
		"--tls-name a.test":                              "requires --tls",
		"--http-listen :80":                              "requires --tls",
		"--tls auto --http-listen 80":                    "want host:port",
		"--tls auto --tls-name https://a.test":           "without a scheme",
		"--tls auto --url http://a.test":                 "want an https URL",
		"--tls auto --acme-email a@a.test":               "require --tls acme",
		"--tls acme":                                     "needs a host name",
		"--tls acme --tls-name *.a.test":                 "wildcard",
		"--tls acme --url https://127.0.0.1":             "use a host name",
		"--tls acme --tls-name rack-1":                   "not a public host name",
		"--tls acme --tls-name a.test --acme-email a":    "--acme-email",
		"--tls acme --tls-name a.test --acme-directory=": "--acme-directory",
	} {
		if _, err := completeTLS(t, args); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want one with %q", args, err, want)
		}
	}
	if api, err := completeTLS(t, "--tls off --url https://a.test"); err != nil || api.TLS.Enabled {
		t.Errorf("--tls off: %+v, %v", api.TLS, err)
	}
	if api, err := completeTLS(t, "--tls auto --url https://a.test"); err != nil || !api.TLS.Enabled || api.ACME.Names != nil {
		t.Errorf("--tls auto: %+v, %v", api, err)
	}
	api, err := completeTLS(t,
		"--tls acme --acme-directory https://127.0.0.1/dir --url https://A.test:8443 --tls-name B.test.,a.test")
	if err != nil || !slices.Equal(api.ACME.Names, []string{"a.test", "b.test"}) {
		t.Errorf("--tls acme: names %q, %v", api.ACME.Names, err)
	}
}
