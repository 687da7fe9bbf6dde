package notice

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"unicode"

	"github.com/codepr/narwhal/fsm"
)

const (
	maxResponseBytes = 16 << 10 // how much of a response is read
	maxText          = 200      // characters of an error message that are stored
)

// classifyError returns the result for a target that was unreachable or timed out.
func classifyError(err error) fsm.DeliveryResult {
	if errors.Is(err, http.ErrSchemeMismatch) {
		return fsm.DeliveryResult{Fate: fsm.Rejected, Text: "the server does not use TLS; set a URL that begins with http://"}
	}
	var outer *url.Error
	if errors.As(err, &outer) {
		err = outer.Err // omit the URL, which may contain a secret
	}
	return fsm.DeliveryResult{Fate: fsm.DeliveryFailed, Text: truncate(err.Error(), maxText)}
}

// classifyResponse decides whether a notification was delivered, should be retried or was rejected permanently.
func classifyResponse(target *fsm.NotificationTarget, resp *http.Response, secret string) fsm.DeliveryResult {
	result := fsm.DeliveryResult{Code: resp.StatusCode, Fate: fsm.Delivered}
	if resp.StatusCode/100 == 2 {
		return result
	}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes)) // a partial body is good enough
	message := errorMessage(body)
	result.Text = truncate(strings.ReplaceAll(strings.TrimSuffix(http.StatusText(resp.StatusCode)+": "+message, ": "),
		secret, "***"), maxText)
	switch {
	case resp.StatusCode/100 == 3:
		result.Fate, result.Text = fsm.Rejected, "redirects are not followed; set the URL to the redirect's target"
	case target.Kind == fsm.KindGitLab && strings.Contains(message, "Cannot transition status"):
		result.Fate, result.Text = fsm.Delivered, "" // already set, by a leader that failed before recording it
	case rateLimited(resp, body):
		result.Fate, result.Spare = fsm.DeliveryFailed, rateLimitWait(target, resp.Header)
	case transient(target, resp.StatusCode):
		result.Fate, result.Spare = fsm.DeliveryFailed, requestedWait(resp.Header)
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
	case code == http.StatusNotImplemented, code == http.StatusHTTPVersionNotSupported:
		return false
	}
	// GitLab returns 409 while another update of the commit's status is in progress.
	return code >= 500 || code == http.StatusRequestTimeout || code == http.StatusConflict
}

// errorMessage extracts the message from a forge's error response, as one line.
func errorMessage(body []byte) string {
	var parsed struct {
		Message any    `json:"message"`
		Error   string `json:"error"`
	}
	text := string(body)
	if json.Unmarshal(body, &parsed) == nil {
		message, isString := parsed.Message.(string)
		if !isString && parsed.Message != nil {
			inner, err := json.Marshal(parsed.Message)
			if err == nil {
				message = string(inner)
			}
		}
		text = cmp.Or(message, parsed.Error, text)
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || unicode.Is(unicode.Cf, r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, ""))
}
