// Package cabundle knows where systems keep their root certificates, and which variables make programs trust others.
//
// Invariant: most programs use the file in such a variable instead of their own roots. A file with additional
// certificates must therefore also contain those roots.
package cabundle

import (
	"bytes"
	"os"
)

// SystemPaths returns the usual paths of a system's root certificates. The first that exists is used.
func SystemPaths() []string {
	return []string{
		"/etc/ssl/certs/ca-certificates.crt", // Debian, Ubuntu, Arch, Alpine
		"/etc/pki/tls/certs/ca-bundle.crt",   // Fedora, RHEL
		"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
		"/etc/ssl/ca-bundle.pem", // openSUSE
		"/etc/ssl/cert.pem",      // macOS, BSD
	}
}

// System returns the root certificates of this host, or nil if there are none.
func System() []byte {
	for _, path := range SystemPaths() {
		if data, err := os.ReadFile(path); err == nil && len(data) > 0 {
			return data
		}
	}
	return nil
}

// Variables returns the names of the environment variables in which programs expect a file of trusted certificates.
func Variables() []string {
	return []string{
		"SSL_CERT_FILE", // OpenSSL, Go, Python, Ruby
		"CURL_CA_BUNDLE", "GIT_SSL_CAINFO", "NODE_EXTRA_CA_CERTS", "REQUESTS_CA_BUNDLE", "PIP_CERT",
		"CARGO_HTTP_CAINFO", "AWS_CA_BUNDLE",
	}
}

// Env returns NAME=path for each of the Variables.
func Env(path string) []string {
	env := Variables()
	for i := range env {
		env[i] += "=" + path
	}
	return env
}

// Join concatenates PEM files.
func Join(files ...[]byte) []byte { return bytes.Join(files, []byte("\n")) }
