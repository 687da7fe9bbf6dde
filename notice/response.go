package notice

import (
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
)

// maxText is the number of characters of an error message that are stored.
const maxText = 200

// classifyError returns the result for a request that got no response.
func classifyError(err error) fsm.DeliveryResult {
	if errors.Is(err, forge.ErrInvalidPath) {
		return fsm.DeliveryResult{Fate: fsm.Rejected, Text: singleLine(err.Error(), maxText)}
	}
	if errors.Is(err, http.ErrSchemeMismatch) {
		return fsm.DeliveryResult{Fate: fsm.Rejected, Text: "the server does not use TLS; set a URL that begins with http://"}
	}
	if outer, ok := errors.AsType[*url.Error](err); ok {
		err = outer.Err // omit the URL, which may contain a secret
	}
	return fsm.DeliveryResult{Fate: fsm.DeliveryFailed, Text: singleLine(err.Error(), maxText)}
}

// classifyResponse decides whether a notification was delivered, should be retried or was rejected permanently.
func classifyResponse(target *fsm.NotificationTarget, resp *http.Response, secret string) fsm.DeliveryResult {
	if resp.StatusCode/100 == 2 {
		return fsm.DeliveryResult{Code: resp.StatusCode, Fate: fsm.Delivered}
	}
	return classifyRefusal(target, forge.ReadError(resp, secret))
}

// classifyRefusal is classifyResponse for a status other than 2xx.
func classifyRefusal(target *fsm.NotificationTarget, e *forge.Error) fsm.DeliveryResult {
	result := fsm.DeliveryResult{Code: e.Code, Text: singleLine(e.Error(), maxText)}
	switch {
	case e.Code/100 == 3:
		result.Fate, result.Text = fsm.Rejected, "the redirect is not followed; set the URL to the redirect's target"
	case target.Kind == fsm.KindGitLab && strings.Contains(e.Message, "Cannot transition status"):
		result.Fate, result.Text = fsm.Delivered, "" // already set, by a leader that failed before recording it
	case e.RateLimited && e.RetryAfter == 0 && target.Kind == fsm.KindGitHub:
		// GitHub asks for at least a minute, and longer each time.
		result.Fate, result.Spare = fsm.DeliveryFailed, time.Minute<<min(target.Fails, 3)
	case e.RateLimited, e.Unrouted(), transient(target, e.Code):
		result.Fate, result.Spare = fsm.DeliveryFailed, e.RetryAfter
	default:
		result.Fate = fsm.Rejected
	}
	return result
}

// transient reports whether a retry can succeed after an error status. For a webhook only 410 is
// final, because a receiver that is being deployed can return anything.
func transient(target *fsm.NotificationTarget, code int) bool {
	switch {
	case target.Kind == fsm.KindWebhook:
		return code != http.StatusGone
	case code == http.StatusUnauthorized && isApp(target): // GitHub can refuse a new token for some seconds
		return true
	case code == http.StatusNotImplemented, code == http.StatusHTTPVersionNotSupported:
		return false
	}
	// GitLab returns 409 while another update of the commit's status is in progress.
	return code >= 500 || code == http.StatusRequestTimeout || code == http.StatusConflict
}
