package cli

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/internal/contexts"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

const probeTimeout = 10 * time.Second

// chooseCA returns the PEM certificates to pin, or "" if the system's are sufficient. It sends no token.
func (l *login) chooseCA(cmd *cobra.Command, previous contexts.Context) (string, error) {
	ctx := cmd.Context()
	explicit := l.caFile != "" || l.fingerprint != ""
	for _, addr := range l.addrs {
		if explicit && !strings.HasPrefix(addr, "https://") {
			return "", exit.Misuse("%s does not use HTTPS, so its certificate cannot be pinned; use https://", addr)
		}
	}
	switch {
	case l.caFile != "" && l.fingerprint != "":
		return "", exit.Misuse("--ca-file and --ca-fingerprint are mutually exclusive")
	case l.caFile != "":
		ca, err := readCAFile(l.caFile)
		if err != nil {
			return "", exit.Misuse("--ca-file: %w", err)
		}
		return ca, nil
	case l.fingerprint != "":
		return l.findCAByFingerprint(ctx)
	}
	if previous.CA != "" {
		if rejected, err := l.probe(ctx, certPool(previous.CA)); rejected == nil {
			return previous.CA, err
		}
		l.infof("warning: the certificate is no longer from the pinned CA; this is expected only after " +
			"`narwhal keys rotate` or a change of the node's certificate")
	}
	rejected, err := l.probe(ctx, nil)
	if rejected == nil {
		return "", err
	}
	return l.confirmCA(cmd, rejected.UnverifiedCertificates)
}

// probe connects to the first address that responds, trusting roots or, if that is nil, the system's certificates. If
// the certificate is rejected, it returns the verification error, which has the server's chain.
func (l *login) probe(ctx context.Context, roots *x509.CertPool) (*tls.CertificateVerificationError, error) {
	transport := client.NewTransport(&tls.Config{RootCAs: roots})
	defer transport.CloseIdleConnections()
	var errs []error
	for _, addr := range l.addrs {
		err := probeAddr(ctx, transport, addr)
		if errors.Is(err, errRequiresHTTPS) {
			return nil, exit.Misuse("%s: %w; the token was not sent", addr, err)
		}
		if rejected, ok := errors.AsType[*tls.CertificateVerificationError](err); ok || err == nil {
			return rejected, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", addr, err))
	}
	return nil, fmt.Errorf("%w: %w", client.ErrUnreachable, errors.Join(errs...))
}

var errRequiresHTTPS = errors.New("the server requires HTTPS; use an https:// URL")

// probeAddr requests a route that needs no token and that a node with TLS does not serve over plain HTTP.
func probeAddr(ctx context.Context, transport http.RoundTripper, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, addr+"/api/v1/ca", nil)
	if err != nil {
		return err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if next, err := resp.Location(); err == nil && req.URL.Scheme == "http" && next.Scheme == "https" {
		return errRequiresHTTPS
	}
	return nil
}

// findCAByFingerprint returns the certificate in the server's chain that has the fingerprint of --ca-fingerprint.
func (l *login) findCAByFingerprint(ctx context.Context) (string, error) {
	want, err := tlstrust.ParseFingerprint(l.fingerprint)
	if err != nil {
		return "", exit.Misuse("--ca-fingerprint %q: %w", l.fingerprint, err)
	}
	rejected, err := l.probe(ctx, x509.NewCertPool()) // an empty pool rejects every chain
	if rejected == nil {
		return "", err
	}
	chain := rejected.UnverifiedCertificates
	for _, cert := range chain {
		if want.Matches(cert.Raw) {
			return tlstrust.Encode(cert.Raw), nil
		}
	}
	return "", fmt.Errorf("the server's CA has the fingerprint %s, not %s; the token was not sent; "+
		"check the URL, and run `narwhal ca` on a node", tlstrust.FingerprintOf(chain[len(chain)-1].Raw), want)
}

// confirmCA asks the user whether to pin the last certificate of a chain that the system does not trust.
func (l *login) confirmCA(cmd *cobra.Command, chain []*x509.Certificate) (string, error) {
	top := chain[len(chain)-1]
	ca, fingerprint := tlstrust.Encode(top.Raw), tlstrust.FingerprintOf(top.Raw)
	if rejected, err := l.probe(cmd.Context(), certPool(ca)); err != nil {
		return "", err
	} else if rejected != nil { // a pin would not help, for example because the name is wrong
		return "", rejected
	}
	if terminalInput(cmd) == nil {
		return "", fmt.Errorf("the system does not trust the certificate of %s; if `narwhal ca` on a node prints the "+
			"same fingerprint, add --ca-fingerprint %s; for another CA, use --ca-file", l.addrs[0], fingerprint)
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "The system does not trust the certificate of %s.\n  CA:          %q\n"+
		"  fingerprint: %s\nCompare the fingerprint with the output of \"narwhal ca\" on a node.\n",
		l.addrs[0], top.Subject.CommonName, fingerprint)
	if !confirm(cmd, "Pin this CA?") {
		return "", errors.New("login canceled; the token was not sent")
	}
	return ca, nil
}

// confirm asks the user a question whose default answer is no.
func confirm(cmd *cobra.Command, question string) bool {
	fmt.Fprintf(cmd.ErrOrStderr(), "%s [y/N] ", question)
	answer, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n') // an error means no
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes"
}

// pinsClusterCA reports whether the command's context pins the cluster's own CA, which a key rotation replaces.
func (r *remote) pinsClusterCA(ctx context.Context) bool {
	if r.context.CA == "" || r.caFile != "" {
		return false
	}
	ca, err := r.client.CA(ctx)
	return err == nil && ca.Certificate == r.context.CA
}

// pinRotatedCA replaces the pin in the user's contexts after a key rotation. It gets the new CA over the connection
// that was verified before the rotation; a new connection would fail. No other client follows a rotation by itself,
// because the old key may have been stolen.
func (r *remote) pinRotatedCA(ctx context.Context) {
	ca, err := r.client.CA(ctx)
	if err == nil {
		err = updateContexts(func(f *contexts.File) error {
			for name, c := range f.Contexts {
				if c.CA == r.context.CA {
					c.CA = ca.Certificate
					f.Contexts[name] = c
				}
			}
			return nil
		})
	}
	if err != nil {
		r.infof("cannot pin the new CA in context %s; run `narwhal login` again: %v", r.contextName, err)
		return
	}
	r.infof("context %s now pins the new CA, %s", r.contextName, ca.Fingerprint)
}
