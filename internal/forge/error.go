package forge

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

const (
	maxErrorBytes = 16 << 10 // how much of an error response is read
	maxMessage    = 300      // characters
)

// Error is a response whose status is not 2xx.
type Error struct {
	Code int
	// Message is the response's explanation, as one line.
	Message string
	// RateLimited is true if the request was refused only because there were too many.
	RateLimited bool
	// RetryAfter is the wait that the response asks for, at most fsm.MaxRetryAfter, or 0.
	RetryAfter time.Duration

	isJSON bool // the body is JSON, as from a forge's API and unlike a proxy's error page
}

// Error returns the status text and the message.
func (e *Error) Error() string {
	return strings.TrimSuffix(http.StatusText(e.Code)+": "+e.Message, ": ")
}

// Unrouted reports whether e is a 404 that no forge's API has sent. A proxy such as Traefik or Envoy has no route to a
// forge that is restarting.
func (e *Error) Unrouted() bool { return e.Code == http.StatusNotFound && !e.isJSON }

// ReadError reads an error response. If the response quotes secret, it is masked.
func ReadError(resp *http.Response, secret string) *Error {
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorBytes)) // a partial body is good enough
	message := errorMessage(body)
	if secret != "" {
		message = strings.ReplaceAll(message, secret, "***")
	}
	message = display.TruncateChars(message, maxMessage)
	e := &Error{Code: resp.StatusCode, Message: message, RetryAfter: requestedWait(resp.Header), isJSON: json.Valid(body)}
	switch e.Code {
	case http.StatusTooManyRequests:
		e.RateLimited = true
	case http.StatusForbidden:
		e.RateLimited = e.RetryAfter > 0 || rateLimitText.Match(body)
	case http.StatusUnprocessableEntity:
		e.RateLimited = rateLimitText.Match(body)
	}
	return e
}

// StatusCode returns the HTTP status of the response that caused err. It returns 0 if there was no response, and 429
// for every rate limit.
func StatusCode(err error) int {
	e, ok := errors.AsType[*Error](err)
	switch {
	case !ok:
		return 0
	case e.RateLimited:
		return http.StatusTooManyRequests
	}
	return e.Code
}

// Denied reports whether err is the forge's refusal of a token or of its account. GitHub, GitLab, Gitea and Forgejo
// all respond with 403 for an account that is disabled or must first take an action, such as a password change. A rate
// limit and a proxy's error page say nothing about the account.
func Denied(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.Code == http.StatusUnauthorized || e.Code == http.StatusForbidden && e.isJSON && !e.RateLimited)
}

// rateLimitText matches the messages of rate limits that are not reported with status 429. GitHub
// sends its secondary limits as 403, or as 422 if content was created too quickly.
var rateLimitText = lazyregexp.New(`(?i)rate.?limit|abuse detection|submitted too quickly`)

// requestedWait returns the wait that a response's headers ask for, at most fsm.MaxRetryAfter, or 0. It reads
// Retry-After in both forms, GitHub's X-RateLimit-Reset and GitLab's RateLimit-Reset.
func requestedWait(header http.Header) time.Duration {
	after := header.Get("Retry-After")
	if seconds, err := strconv.Atoi(after); err == nil && seconds > 0 {
		return time.Duration(min(seconds, int(fsm.MaxRetryAfter/time.Second))) * time.Second
	}
	if at, err := http.ParseTime(after); err == nil {
		return waitUntil(at)
	}
	if cmp.Or(header.Get("X-RateLimit-Remaining"), header.Get("RateLimit-Remaining")) != "0" {
		return 0
	}
	reset, err := strconv.ParseInt(cmp.Or(header.Get("X-RateLimit-Reset"), header.Get("RateLimit-Reset")), 10, 64)
	if err != nil {
		return 0
	}
	return waitUntil(time.Unix(reset, 0))
}

func waitUntil(at time.Time) time.Duration {
	return min(max(time.Until(at), time.Second), fsm.MaxRetryAfter)
}

// errorMessage extracts the message from an error response, as one line.
func errorMessage(body []byte) string {
	var parsed struct {
		Message json.RawMessage `json:"message"` // GitLab sends an object for invalid fields
		Error   string          `json:"error"`
		Errors  json.RawMessage `json:"errors"`
	}
	text := string(body)
	if json.Unmarshal(body, &parsed) == nil {
		var message string
		if json.Unmarshal(parsed.Message, &message) != nil {
			message = string(parsed.Message)
		}
		var details []struct{ Message string } // GitHub's reasons for "Validation Failed"
		if json.Unmarshal(parsed.Errors, &details) == nil && len(details) > 0 && details[0].Message != "" {
			message += ": " + details[0].Message
		}
		text = cmp.Or(message, parsed.Error, text)
	}
	return strings.Join(strings.FieldsFunc(strings.ToValidUTF8(text, ""), func(r rune) bool {
		return unicode.IsSpace(r) || unicode.IsControl(r) || unicode.Is(unicode.Cf, r)
	}), " ")
}
