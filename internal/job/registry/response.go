package registry

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

// StatusOf returns the status of the registry's response that caused err.
func StatusOf(err error) int {
	if response, ok := errors.AsType[*transport.Error](err); ok {
		return response.StatusCode
	}
	return http.StatusBadGateway
}

// IsDenied reports whether a registry requires other credentials.
func IsDenied(err error) bool {
	return StatusOf(err) == http.StatusUnauthorized || StatusOf(err) == http.StatusForbidden
}

// Explain adds the fix to an error from the registry at host.
func (a *Access) Explain(host string, hasLogin bool, err error) error {
	// The library joins the errors of HTTPS and HTTP in a way that hides their types.
	switch text := err.Error(); {
	case IsDenied(err) && hasLogin:
		return fmt.Errorf("%w; check that the credentials for %s are valid and give this access", err, host)
	case IsDenied(err):
		return fmt.Errorf("%w; add credentials with `%s %s`", err, a.SignIn, host)
	case strings.Contains(text, "certificate signed by unknown authority"):
		return fmt.Errorf("the certificate of %s is signed by an unknown authority; "+
			"add the authority to the ca-bundle setting, or to the system's certificates on the node", host)
	case strings.Contains(text, "HTTP response to HTTPS client"), strings.Contains(text, "not look like a TLS handshake"):
		if !slices.Contains(a.Insecure, host) {
			return fmt.Errorf("%s does not use TLS; to allow that, start narwhal with --insecure-registry %[1]s", host)
		}
	}
	return err
}

// ErrorBody returns an error of the OCI distribution protocol, as JSON.
func ErrorBody(code, message string) []byte {
	body, _ := json.Marshal(map[string][]map[string]string{"errors": {{"code": code, "message": message}}}) // cannot fail
	return body
}

// WriteError writes an error response of the OCI distribution protocol.
func WriteError(w http.ResponseWriter, status int, code, message string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(ErrorBody(code, message))
}

// Relay sends a manifest or a blob to a client. It omits the headers that do not describe the content, because
// those could have a session or a token.
func Relay(w http.ResponseWriter, resp *http.Response) {
	for _, key := range []string{"Content-Type", "Content-Length", "Content-Range", "Docker-Content-Digest", "Link"} {
		w.Header()[key] = resp.Header[key]
	}
	w.WriteHeader(resp.StatusCode)
	if _, err := io.Copy(w, resp.Body); err != nil {
		panic(http.ErrAbortHandler) // a truncated response must not look complete
	}
}
