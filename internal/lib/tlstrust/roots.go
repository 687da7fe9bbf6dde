package tlstrust

import (
	"bytes"
	"os"
)

// SystemRootPaths returns the usual paths of a system's root certificates. The first that exists is used.
func SystemRootPaths() []string {
	return []string{
		"/etc/ssl/certs/ca-certificates.crt", // Debian, Ubuntu, Arch, Alpine
		"/etc/pki/tls/certs/ca-bundle.crt",   // Fedora, RHEL
		"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
		"/etc/ssl/ca-bundle.pem", // openSUSE
		"/etc/ssl/cert.pem",      // macOS, BSD
	}
}

// SystemRoots returns the root certificates of this host, or nil if there are none.
func SystemRoots() []byte {
	for _, path := range SystemRootPaths() {
		if data, err := os.ReadFile(path); err == nil && len(data) > 0 {
			return data
		}
	}
	return nil
}

// RootVariables returns the names of the environment variables in which programs expect a file of trusted certificates.
// Most programs use that file instead of their own roots, so a file with additional certificates must also contain those.
func RootVariables() []string {
	return []string{
		"SSL_CERT_FILE", // OpenSSL, Go, Python, Ruby
		"CURL_CA_BUNDLE", "GIT_SSL_CAINFO", "NODE_EXTRA_CA_CERTS", "REQUESTS_CA_BUNDLE", "PIP_CERT",
		"CARGO_HTTP_CAINFO", "AWS_CA_BUNDLE",
	}
}

// RootEnv returns NAME=path for each of the RootVariables.
func RootEnv(path string) []string {
	env := RootVariables()
	for i := range env {
		env[i] += "=" + path
	}
	return env
}

// Join concatenates PEM files.
func Join(files ...[]byte) []byte { return bytes.Join(files, []byte("\n")) }
