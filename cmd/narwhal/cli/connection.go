package cli

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/internal/contexts"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

// configDir returns the directory of the user's contexts.
func configDir() (string, error) {
	if dir := os.Getenv("NARWHAL_CONFIG_DIR"); dir != "" {
		return dir, nil
	}
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("%w: %w; set NARWHAL_CONFIG_DIR", errNoConfigDir, err)
	}
	return filepath.Join(dir, "narwhal"), nil
}

var errNoConfigDir = errors.New("no configuration directory")

func loadContexts() (*contexts.File, error) {
	dir, err := configDir()
	if err != nil {
		return nil, err
	}
	return contexts.Load(dir)
}

func updateContexts(change func(*contexts.File) error) error {
	dir, err := configDir()
	if err != nil {
		return err
	}
	return contexts.Update(dir, change)
}

// selectContext sets r.contextName and r.context if a context applies to the command. A context never applies to an
// address that is not its own. Unless --context names one, --data-dir selects the node on this host instead.
func (r *remote) selectContext(cmd *cobra.Command) error {
	hasAddr, named := cmd.Flags().Changed("addr"), r.contextName != ""
	if !named && cmd.Flags().Changed("data-dir") {
		return nil
	}
	file, err := loadContexts()
	if err != nil {
		// Services often have no home directory, or that of another user.
		unavailable := errors.Is(err, errNoConfigDir) || errors.Is(err, fs.ErrPermission)
		if !named && (unavailable || hasAddr && r.hasTokenFlag()) {
			return nil
		}
		return err
	}
	if hasAddr {
		r.contextName = cmp.Or(r.contextName, file.Find(r.addrs))
	} else {
		r.contextName = cmp.Or(r.contextName, file.Current)
	}
	if r.contextName == "" {
		return nil
	}
	if r.context, err = file.Get(r.contextName); err != nil {
		return exit.Misuse("%w", err)
	}
	if !hasAddr {
		r.addrs = r.context.Addrs
	} else if !r.context.Covers(r.addrs) {
		return exit.Misuse("context %s is for %s, but --addr or NARWHAL_ADDR is %s; remove one of them",
			r.contextName, strings.Join(r.context.Addrs, ", "), strings.Join(r.addrs, ", "))
	}
	return nil
}

func (r *remote) hasTokenFlag() bool { return r.token != "" || r.tokenFile != "" }

// localNode is the part of a node's node.json that the CLI uses.
type localNode struct {
	API      string `json:"api"`       // the advertised URL
	LocalTLS string `json:"local_tls"` // the URL for clients on the node's host; empty if the node serves plain HTTP
	Local    string `json:"local"`     // the same for plain HTTP
}

// readLocalNode returns the addresses that the node in dataDir recorded at its last start.
func readLocalNode(dataDir string) (node localNode, err error) {
	data, err := os.ReadFile(filepath.Join(dataDir, "node.json"))
	if err == nil {
		err = json.Unmarshal(data, &node)
	}
	return node, err
}

// configureTLS decides which certificates the command trusts: those in --ca-file, the context's pinned CA, or else
// the system's and the CA of the node on this host. If the command is for that node, configureTLS also sets
// its address.
func (r *remote) configureTLS(cmd *cobra.Command) (*tls.Config, error) {
	config := &tls.Config{}
	local := false
	if r.contextName == "" && !cmd.Flags().Changed("addr") {
		if node, err := readLocalNode(r.dataDir); err == nil && node.LocalTLS+node.Local != "" {
			r.addrs = []string{cmp.Or(node.LocalTLS, node.Local)}
			local = node.LocalTLS != ""
		}
	}
	localCA := filepath.Join(r.dataDir, tlstrust.CAFile)
	switch {
	case local:
		ca, err := readCAFile(localCA)
		config.ServerName, config.RootCAs = tlstrust.NodeName, certPool(ca)
		return config, err
	case r.caFile != "":
		ca, err := readCAFile(r.caFile)
		if err != nil {
			return nil, exit.Misuse("--ca-file: %w", err)
		}
		config.RootCAs = certPool(ca)
	case r.context.CA != "":
		config.RootCAs = certPool(r.context.CA)
	case r.contextName == "" && strings.Contains(strings.Join(r.addrs, " "), "https://"):
		if ca, err := readCAFile(localCA); err == nil {
			if config.RootCAs, err = x509.SystemCertPool(); err != nil {
				config.RootCAs = x509.NewCertPool()
			}
			config.RootCAs.AppendCertsFromPEM([]byte(ca))
		}
	}
	return config, nil
}

// readCAFile returns the certificates in a PEM file, without anything else that the file contains.
func readCAFile(path string) (string, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	certs, err := tlstrust.Parse(data)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return tlstrust.Encode(certs...), nil
}

// certPool returns a pool with only the given PEM certificates.
func certPool(ca string) *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(ca))
	return pool
}

// certificateHint returns advice for a certificate that the client rejected.
func (r *remote) certificateHint(err *tls.CertificateVerificationError) string {
	_, wrongName := errors.AsType[x509.HostnameError](err)
	_, invalid := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case wrongName:
		return "use an address that the certificate is valid for, or add this one to the certificate " +
			"(with --tls auto, start the node with --tls-name)"
	case invalid:
		return "check this machine's clock and the node's certificate"
	case r.context.CA != "" && r.caFile == "":
		return fmt.Sprintf("the certificate is not from the CA that context %s pins; if the cluster's keys were rotated, "+
			"get the new fingerprint from `narwhal ca` on a node and run `narwhal login %s` again",
			r.contextName, strings.Join(r.context.Addrs, " "))
	}
	return fmt.Sprintf("pin the cluster's CA with `narwhal login %s`, or set --ca-file", r.addrs[0])
}
