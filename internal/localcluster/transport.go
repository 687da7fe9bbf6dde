package localcluster

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"path/filepath"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

// Transport returns a transport for the nodes of the cluster that the node in dataDir belongs to. If that node serves
// HTTPS, the transport trusts the cluster's current CA.
func Transport(dataDir string) *http.Transport {
	ca, err := os.ReadFile(filepath.Join(dataDir, tlstrust.CAFile))
	if err != nil {
		return client.NewTransport(nil)
	}
	config := &tls.Config{ServerName: tlstrust.NodeName, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(ca)
	return client.NewTransport(config)
}
