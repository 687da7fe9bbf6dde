package connector

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/forge"
)

// explain returns the error for a failed operation. deniedFix is the advice if the forge denied access; it may be
// empty.
func explain(err error, operation, deniedFix string) error {
	text := "cannot " + operation + ": " + cause(err)
	if fix := fixFor(err, deniedFix); fix != "" {
		text += "; " + fix
	}
	return errors.New(text)
}

// cause returns the message of err without the request's method and URL.
func cause(err error) string {
	if e, ok := errors.AsType[*forge.Error](err); ok {
		if strings.Contains(e.Message, http.StatusText(e.Code)) {
			return e.Message
		}
		return e.Error()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return "the forge did not respond in time"
	}
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err.Error()
	}
	return err.Error()
}

func fixFor(err error, deniedFix string) string {
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "trust its CA with `narwhal config set ca-bundle`"
	}
	e, ok := errors.AsType[*forge.Error](err)
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		return "use a URL that begins with http://"
	case !ok:
		return ""
	case e.RateLimited:
		return fmt.Sprintf("try again in %s", max(e.RetryAfter, time.Minute).Round(time.Second))
	case e.Code == http.StatusUnauthorized:
		return "run `narwhal forge connect` with new credentials"
	case e.Code == http.StatusForbidden, e.Code == http.StatusNotFound:
		return deniedFix
	case e.Code/100 == 3:
		return "if the repository or the forge has moved, use its current URL; a proxy must not redirect the API to a login"
	case strings.Contains(e.Message, "Invalid url given"): // GitLab's response to a blocked address
		return "allow requests to that address in the forge's settings, or connect again with --public-url"
	}
	return ""
}
