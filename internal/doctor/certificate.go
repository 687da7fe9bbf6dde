package doctor

import (
	"crypto/x509"
	"time"

	"github.com/codepr/narwhal/api"
)

// Certificate is an HTTPS certificate that a node has from files or from an ACME server.
type Certificate struct {
	Name string            // the file or the host name
	Leaf *x509.Certificate // nil if the node has none yet
	Err  error             // why the last attempt to load or order it failed, if it did
	ACME bool
}

// check warns in the last sixth of the lifetime. Tools renew a certificate when a third is left.
func (c Certificate) check(now time.Time) api.Finding {
	fix, cause := "replace the files of --tls-cert and --tls-key; the node reloads them", ""
	if c.ACME {
		fix = "check that the name resolves to the nodes, and that the ACME server can reach them on port 80 or 443"
	}
	if c.Err != nil {
		cause = ": " + c.Err.Error()
	}
	if c.Leaf == nil {
		return failure("https", fix, "no certificate for %s yet%s", c.Name, cause)
	}
	expiry, lifetime := c.Leaf.NotAfter.UTC().Format(time.DateTime), c.Leaf.NotAfter.Sub(c.Leaf.NotBefore)
	switch left := c.Leaf.NotAfter.Sub(now); {
	case left <= 0:
		return failure("https", fix, "certificate %s expired at %s UTC%s", c.Name, expiry, cause)
	case left < min(lifetime/6, 15*24*time.Hour):
		return warning("https", fix, "certificate %s expires at %s UTC%s", c.Name, expiry, cause)
	case c.Err != nil && !c.ACME:
		return warning("https", fix, "certificate %s cannot be reloaded%s", c.Name, cause)
	}
	return ok("https", "certificate %s is valid until %s UTC", c.Name, expiry)
}

func (d *Doctor) checkCertificates() (findings []api.Finding) {
	if d.cfg.Certificates == nil {
		return nil
	}
	for _, c := range d.cfg.Certificates() {
		findings = append(findings, c.check(d.cfg.Now()))
	}
	return findings
}
