package https

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/internal/lib/textfile"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

// reloadInterval is how often the files are read. Polling also notices a replaced symbolic link or directory, which is
// how certbot and Kubernetes renew certificates.
const reloadInterval = time.Second

// LoadKeyPair reads a PEM certificate chain and its private key.
func LoadKeyPair(certFile, keyFile string) (*tls.Certificate, error) {
	certPEM, err := os.ReadFile(certFile)
	if err != nil {
		return nil, fmt.Errorf("--tls-cert: %w", err)
	}
	keyPEM, err := os.ReadFile(keyFile)
	if err != nil {
		return nil, fmt.Errorf("--tls-key: %w", err)
	}
	chain, err := tlstrust.Parse(certPEM)
	if err != nil {
		return nil, fmt.Errorf("--tls-cert %s: %w", certFile, err)
	}
	if keyPEM = textfile.Decode(keyPEM); bytes.Contains(keyPEM, []byte("ENCRYPTED")) {
		return nil, fmt.Errorf("--tls-key %s: the key is encrypted; decrypt it with `openssl pkey`", keyFile)
	}
	cert, err := tls.X509KeyPair([]byte(tlstrust.Encode(chain...)), keyPEM)
	if err != nil {
		return nil, fmt.Errorf("--tls-key %s: %w; want the PEM key of the first certificate in %s",
			keyFile, err, certFile)
	}
	return &cert, nil
}

// fileCertificate is the last valid content of a certificate file and a key file.
type fileCertificate struct {
	certFile, keyFile string
	current           atomic.Pointer[tls.Certificate]
}

// load reads the files and reports whether the certificate has changed. After an error, the old one stays in use.
func (f *fileCertificate) load() (changed bool, err error) {
	cert, err := LoadKeyPair(f.certFile, f.keyFile)
	if err != nil {
		return false, err
	}
	old := f.current.Swap(cert)
	return old == nil || !slices.EqualFunc(old.Certificate, cert.Certificate, bytes.Equal), nil
}

// watch reloads the files until ctx is done. It logs an error once, and only if it lasts for two reads, because the
// files are replaced one after the other.
func (f *fileCertificate) watch(ctx context.Context, log *slog.Logger) error {
	ticker := time.NewTicker(reloadInterval)
	defer ticker.Stop()
	for failures := 0; ; {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return nil
		}
		changed, err := f.load()
		if err != nil {
			if failures++; failures == 2 {
				log.Warn("cannot reload the TLS certificate; keeping the previous one", "error", err)
			}
			continue
		}
		if failures = 0; changed {
			log.Info("reloaded the TLS certificate", "file", f.certFile, "expires", f.current.Load().Leaf.NotAfter)
		}
	}
}
