package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

func caCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "ca",
		Short: "Print the certificate of the cluster's CA",
		Long: `Print the certificate of the cluster's certificate authority in PEM format, and
its fingerprint on standard error. Browsers, forges and other clients need it to
trust nodes that run with --tls auto. "narwhal keys rotate" replaces it.`,
		Example: `narwhal ca > narwhal-ca.pem
narwhal ca --template '{{.fingerprint}}'`,
		Args: cobra.NoArgs,
	}
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		ca, err := r.client.CA(ctx)
		if err != nil {
			return err
		}
		if r.machineReadable() {
			return r.print(ca, func(io.Writer) {})
		}
		certs, err := tlstrust.Parse([]byte(ca.Certificate))
		if err != nil {
			return fmt.Errorf("read the node's response: %w", err)
		}
		r.infof("fingerprint: %s", tlstrust.FingerprintOf(certs[0]))
		_, err = io.WriteString(r.out, tlstrust.Encode(certs[0]))
		return err
	}))
}
