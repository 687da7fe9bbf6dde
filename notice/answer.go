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
	maxAnswer = 16 << 10 // bytes that are read of it
	maxText   = 200      // characters that are kept
)

// unanswered is for a listener that could not be reached, or did not answer in time.
func unanswered(err error) fsm.Answer {
	if errors.Is(err, http.ErrSchemeMismatch) {
		return fsm.Answer{Fate: fsm.FateRefused, Text: "the server does not use TLS: set a URL that begins with http://"}
	}
	var outer *url.Error
	if errors.As(err, &outer) {
		err = outer.Err // without the URL, in which people put what should be seen by nobody
	}
	return fsm.Answer{Fate: fsm.FateFailed, Text: cut(err.Error(), maxText)}
}

// understand tells what is tried again from what would be refused again.
func understand(l *fsm.Listener, resp *http.Response, secret string) fsm.Answer {
	a := fsm.Answer{Code: resp.StatusCode, Fate: fsm.FateTaken}
	if resp.StatusCode/100 == 2 {
		return a
	}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxAnswer)) // what there is of it says enough
	said := explanation(body)
	a.Text = cut(strings.ReplaceAll(strings.TrimSuffix(http.StatusText(resp.StatusCode)+": "+said, ": "), secret, "***"), maxText)
	switch {
	case resp.StatusCode/100 == 3:
		a.Fate, a.Text = fsm.FateRefused, "it redirects, and is not followed: set the URL that it redirects to"
	case l.Kind == fsm.KindGitLab && strings.Contains(said, "Cannot transition status"):
		a.Fate, a.Text = fsm.FateTaken, "" // it shows this status already: a leader died before it could write that down
	case rateLimited(resp, body):
		a.Fate, a.Spare = fsm.FateFailed, rateLimitWait(l, resp.Header)
	case transient(l, resp.StatusCode):
		a.Fate, a.Spare = fsm.FateFailed, requestedWait(resp.Header)
	default:
		a.Fate = fsm.FateRefused
	}
	return a
}

// transient reports whether a retry can succeed after an error status. For a webhook only 410 is
// final, because a receiver that is being deployed can return anything.
func transient(l *fsm.Listener, code int) bool {
	switch {
	case l.Kind == fsm.KindWebhook:
		return code != http.StatusGone
	case code == http.StatusNotImplemented, code == http.StatusHTTPVersionNotSupported:
		return false
	}
	// GitLab returns 409 while another update of the commit's status is in progress.
	return code >= 500 || code == http.StatusRequestTimeout || code == http.StatusConflict
}

// explanation is what forges say with an error, in a line.
func explanation(body []byte) string {
	var said struct {
		Message any    `json:"message"`
		Error   string `json:"error"`
	}
	text := string(body)
	if json.Unmarshal(body, &said) == nil {
		message, plain := said.Message.(string)
		if !plain && said.Message != nil {
			inner, err := json.Marshal(said.Message)
			if err == nil {
				message = string(inner)
			}
		}
		text = cmp.Or(message, said.Error, text)
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || unicode.Is(unicode.Cf, r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, ""))
}
