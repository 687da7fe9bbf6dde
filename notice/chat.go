package notice

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/job/statustext"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// maxChatLine limits each line of users' text, in bytes. With escaping, a message then stays below the services'
// limits: 3,000 characters in a Slack section, 4,096 in a Discord embed's description, and 28 KB in Teams.
const maxChatLine = 350

// chatMessage is the content of a chat message, before it is formatted for a service.
type chatMessage struct {
	status fsm.Status
	title  string // has no text from users
	url    string
	// repo and lines are text from users. A format must not let them become markup, links or mentions.
	repo  string
	lines []string // at least one
}

func (nt *Notifier) chatMessage(n *fsm.Notification) chatMessage {
	b := n.Build
	if b == nil {
		return chatMessage{
			status: fsm.Passed, title: "Test message", url: nt.link(nil), repo: "narwhal",
			lines: []string{"Build results will appear here."},
		}
	}
	c := &b.Commit
	m := chatMessage{
		status: b.Result(), title: chatTitle(b, n.Previous), url: nt.link(b),
		repo: display.Line(c.Repo, display.MaxSubject),
	}
	commit := c.SHA[:min(len(c.SHA), 8)] + " " + c.Message
	if c.Author != "" {
		commit += " (" + c.Author + ")"
	}
	for _, text := range []string{describeRef(c), commit, statustext.Reason(b.Message)} {
		if line := display.Line(text, maxChatLine); line != "" {
			m.lines = append(m.lines, line)
		}
	}
	return m
}

func chatTitle(b *fsm.Build, previous fsm.Status) string {
	title := fmt.Sprintf("Build %d %s", b.ID, resultPhrase(b))
	switch {
	case !b.Result().Terminal():
		return fmt.Sprintf("Build %d is %s", b.ID, b.Status)
	case b.Result() == fsm.Passed && previous != "":
		title += ", fixing the previous failure"
	}
	if b.Verdict != "" {
		title += "; " + explainVerdict(b)
	}
	return title
}

// describeRef names the branch, tag or pull request of a commit.
func describeRef(c *fsm.Commit) string {
	text := c.Ref
	switch {
	case c.PullRequest > 0:
		text = strings.TrimSuffix(fmt.Sprintf("pull request %d into %s", c.PullRequest, c.Base), " into ")
	case c.Branch() != "":
		text = "branch " + c.Branch()
	case c.Tag() != "":
		text = "tag " + c.Tag()
	}
	if c.Event == fsm.EventManual || c.Event == fsm.EventSchedule || c.Activity != nil {
		text += " (" + string(c.Event) + ")"
	}
	return text
}

// chatRequest returns the request to a chat service. secret is the access token for Matrix, and otherwise the URL.
func (nt *Notifier) chatRequest(
	ctx context.Context, target *fsm.NotificationTarget, n *fsm.Notification, secret string,
) (*http.Request, error) {
	body, err := nt.chatMessage(n).encode(target.Format)
	if err != nil {
		return nil, err
	}
	method, endpoint := http.MethodPost, secret
	if target.Format == fsm.FormatMatrix { // the homeserver ignores a repeated transaction ID
		method, endpoint = http.MethodPut, fmt.Sprintf("%s/_matrix/client/v3/rooms/%s/send/m.room.message/%s",
			strings.TrimRight(target.URL, "/"), url.PathEscape(target.Room), url.PathEscape(nt.messageID(n)))
	}
	req, err := http.NewRequestWithContext(ctx, method, endpoint, bytes.NewReader(body))
	if err != nil { // the error would contain the URL
		return nil, errors.New("the webhook's URL is invalid")
	}
	switch target.Format {
	case fsm.FormatMatrix:
		req.Header.Set("Authorization", "Bearer "+secret)
	case fsm.FormatDiscord: // without wait, Discord also reports success for a message that it does not save
		query := req.URL.Query()
		query.Set("wait", "true")
		req.URL.RawQuery = query.Encode()
	}
	return req, nil
}

// maxChatResponse is how much of a response is read, in bytes.
const maxChatResponse = 16 << 10

// teamsError matches the errors that Teams connectors report in the body of a response with status 200.
var teamsError = lazyregexp.New(`Microsoft Teams endpoint returned HTTP error (\d{3})`)

// classifyChatResponse retries rate limits and server errors. The services ask clients not to repeat other requests.
func classifyChatResponse(format fsm.ChatFormat, resp *http.Response, secret string) fsm.DeliveryResult {
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxChatResponse)) // a partial body is good enough
	code := resp.StatusCode
	if match := teamsError.FindSubmatch(body); match != nil && format == fsm.FormatTeams {
		code, _ = strconv.Atoi(string(match[1])) // three digits
	}
	if code/100 == 2 {
		return fsm.DeliveryResult{Code: code, Fate: fsm.Delivered}
	}
	masked := io.NopCloser(strings.NewReader(hideSecret(string(body), secret)))
	refusal := forge.ReadError(&http.Response{StatusCode: code, Header: resp.Header, Body: masked}, secret)
	result := fsm.DeliveryResult{Code: code, Fate: fsm.Rejected, Text: singleLine(refusal.Error(), maxText)}
	switch {
	case code/100 == 3:
		result.Text = "redirects are not followed; check the webhook's URL"
	case code == http.StatusTooManyRequests, code == http.StatusRequestTimeout, code >= 500:
		result.Fate, result.Spare = fsm.DeliveryFailed, cmp.Or(waitInBody(body), refusal.RetryAfter)
	}
	return result
}

// waitInBody returns the wait that the body of Discord's or Matrix's rate limit response asks for, or 0.
func waitInBody(body []byte) time.Duration {
	var limit struct {
		Seconds      float64 `json:"retry_after"`
		Milliseconds float64 `json:"retry_after_ms"`
	}
	if json.Unmarshal(body, &limit) != nil {
		return 0
	}
	seconds := min(max(limit.Seconds, limit.Milliseconds/1000, 0), fsm.MaxRetryAfter.Seconds())
	return time.Duration(seconds * float64(time.Second))
}

// hideSecret masks a token or URL in an error message. Error pages often quote only a part of the URL, so each part
// that is long enough to be a key is masked too.
func hideSecret(text, secret string) string {
	text = strings.ReplaceAll(text, secret, "***")
	for part := range strings.FieldsFuncSeq(secret, func(r rune) bool { return strings.ContainsRune("/?&=", r) }) {
		if len(part) >= 16 {
			text = strings.ReplaceAll(text, part, "***")
		}
	}
	return text
}
