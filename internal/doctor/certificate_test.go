package doctor

import (
	"crypto/x509"
	"errors"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
)

func TestCertificateCheck(t *testing.T) {
	now, day := time.Now(), 24*time.Hour
	expiresIn := func(days time.Duration) *x509.Certificate {
		return &x509.Certificate{NotBefore: now.Add((days - 90) * day), NotAfter: now.Add(days * day)}
	}
	for name, tt := range map[string]struct {
		cert Certificate
		want api.Finding
	}{
		"valid":        {Certificate{Leaf: expiresIn(29)}, api.Finding{Result: api.CheckOK}},
		"not renewed":  {Certificate{Leaf: expiresIn(14)}, api.Finding{Result: api.CheckWarning}},
		"expired":      {Certificate{Leaf: expiresIn(-1)}, api.Finding{Result: api.CheckFailure}},
		"invalid file": {Certificate{Leaf: expiresIn(60), Err: errors.New("no key")}, api.Finding{Result: api.CheckWarning}},
		"not ordered":  {Certificate{ACME: true}, api.Finding{Result: api.CheckFailure}},
	} {
		if got := tt.cert.check(now); got.Result != tt.want.Result {
			t.Errorf("%s: got %+v, want %s", name, got, tt.want.Result)
		}
	}
}
