package notice

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/codepr/narwhal/fsm"
)

const chatKey = "0123456789abcdefKEY"

// chatServer records requests. It sends the queued responses first, and then 200.
type chatServer struct {
	mu        sync.Mutex
	responses []func(http.ResponseWriter)
	requests  []string // method, URI and Authorization header
	bodies    []string
}

func (s *chatServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	s.bodies = append(s.bodies, string(body))
	s.requests = append(s.requests, strings.TrimSpace(r.Method+" "+r.RequestURI+" "+r.Header.Get("Authorization")))
	if len(s.responses) > 0 {
		s.responses[0](w)
		s.responses = s.responses[1:]
	}
}

func (fx *fixture) startChat(format fsm.ChatFormat, responses ...func(http.ResponseWriter)) *chatServer {
	chat := &chatServer{responses: responses}
	server := httptest.NewServer(chat)
	fx.t.Cleanup(server.Close)
	target := fsm.NotificationTarget{
		Name: fsm.WebhookTargetName("chat"), Kind: fsm.KindWebhook, Format: format, URL: server.URL + "/***",
		On: []fsm.Status{fsm.Errored},
	}
	secret := server.URL + "/hook/" + chatKey + "?thread_id=7"
	if format == fsm.FormatMatrix {
		target.URL, target.Room, secret = server.URL+"/", "!a/b:example.com", chatKey
	}
	fx.setTarget(target, secret)
	return chat
}

func (fx *fixture) failBuild(sha string) {
	b := fx.push("", sha)
	fx.assignPlanJob(b)
	fx.finishPlanJob(b, configError)
}

func TestChatRequests(t *testing.T) {
	for format, want := range map[fsm.ChatFormat]string{
		fsm.FormatSlack:   "POST /hook/" + chatKey + "?thread_id=7",
		fsm.FormatTeams:   "POST /hook/" + chatKey + "?thread_id=7",
		fsm.FormatDiscord: "POST /hook/" + chatKey + "?thread_id=7&wait=true",
		fsm.FormatMatrix:  "PUT /_matrix/client/v3/rooms/%21a%2Fb:example.com/send/m.room.message/c1-2-1 Bearer " + chatKey,
	} {
		fx := newFixture(t)
		chat := fx.startChat(format)
		fx.failBuild(sha)
		fx.startNotifier()
		fx.waitForDelivery()
		if result := fx.notifier().Test(t.Context(), firstTarget(fx.State())); result.Fate != fsm.Delivered {
			t.Fatalf("%s: test message: %+v", format, result)
		}
		if len(chat.requests) != 2 || chat.requests[0] != want || !strings.Contains(chat.bodies[1], "Test message") {
			t.Fatalf("%s: requests %q, want %q and a test message", format, chat.requests, want)
		}
		for _, text := range []string{
			"Build 1 errored", "http://narwhal.example.com/builds/1", "acme/api", "branch main", sha[:8], "unknown key",
		} {
			if !strings.Contains(chat.bodies[0], text) {
				t.Errorf("%s: %s lacks %q", format, chat.bodies[0], text)
			}
		}
	}
}

// TestChatPayloads compares whole payloads for a build whose text has each service's markup.
func TestChatPayloads(t *testing.T) {
	b := &fsm.Build{ID: 7, Status: fsm.Failed, Message: "test: ```[x](http://e)\n@room", Commit: fsm.Commit{
		Repo: "a/b", SHA: sha, Ref: "refs/heads/<!channel>&", Message: "@everyone\u202e {{DATE(x)}}", Author: "</code>",
	}}
	m := New(Config{URL: "http://ci"}).chatMessage(&fsm.Notification{Build: b})
	const teamsRun = `{"type":"RichTextBlock","inlines":[{"type":"TextRun","text":`
	const slackPlain = `{"type":"section","text":{"type":"plain_text","emoji":false,"text":`
	for format, want := range map[fsm.ChatFormat]string{
		fsm.FormatSlack: `{"text":"a/b: Build 7 failed","mrkdwn":false,"unfurl_links":false,"blocks":[
			{"type":"section","text":{"type":"mrkdwn","text":"❌ *<http://ci/builds/7|Build 7 failed>*"}},` +
			slackPlain + `"a/b, branch &lt;!channel&gt;&amp;"}},` +
			slackPlain + `"5f0c1d2e @everyone {{DATE(x)}} (&lt;/code&gt;)"}},` + slackPlain + `"test: '''[x](http://e)"}}]}`,
		fsm.FormatDiscord: `{"allowed_mentions":{"parse":[]},"embeds":[{"author":{"name":"a/b"},"color":13574702,"description":` +
			`"❌ **[Build 7 failed](http://ci/builds/7)**\n'''\nbranch <!channel>&\n5f0c1d2e @everyone {{DATE(x)}} (</code>)\n` +
			`test: '\u200b'\u200b'\u200b[x](http://e)\n'''"}]}`,
		fsm.FormatMatrix: `{"msgtype":"m.notice","m.mentions":{},"format":"org.matrix.custom.html","body":` +
			`"❌ a/b: Build 7 failed http://ci/builds/7\nbranch <!channel>&\n5f0c1d2e @everyone {{DATE(x)}} (</code>)\n` +
			`test: '''[x](http://e)","formatted_body":"❌ <code>a/b</code> <a href=\"http://ci/builds/7\">Build 7 failed</a><pre><code>` +
			`branch &lt;!channel&gt;&amp;\n5f0c1d2e @everyone {{DATE(x)}} (&lt;/code&gt;)\ntest: '''[x](http://e)</code></pre>"}`,
		fsm.FormatTeams: `{"type":"message","attachments":[{"contentType":"application/vnd.microsoft.card.adaptive","content":{
			"type":"AdaptiveCard","version":"1.2","body":[` + teamsRun + `"❌ a/b: Build 7 failed","weight":"bolder"}]},` +
			teamsRun + `"branch <!channel>&"}]},` + teamsRun + `"5f0c1d2e @everyone {\u200b{\u200bDATE(x)}} (</code>)"}]},` +
			teamsRun + `"test: '''[x](http://e)"}]}],
			"actions":[{"type":"Action.OpenUrl","title":"Open in narwhal","url":"http://ci/builds/7"}]}}]}`,
	} {
		body, err := m.encode(format)
		got, want := normalizeJSON(t, string(body)), normalizeJSON(t, strings.ReplaceAll(want, "'", "`"))
		if err != nil || got != want {
			t.Errorf("%s: %v\n got %s\nwant %s", format, err, got, want)
		}
	}
}

func normalizeJSON(t *testing.T, text string) string {
	var v any
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return fmt.Sprintf("%#v", v)
}

// TestChatLimits uses the characters that grow most when they are escaped.
func TestChatLimits(t *testing.T) {
	for _, char := range []string{"&", "`", "{", "<"} {
		long := strings.Repeat(char, 5000)
		b := &fsm.Build{Status: fsm.Failed, Message: long, Commit: fsm.Commit{Repo: long, Ref: long, Message: long}}
		m := New(Config{URL: "http://ci"}).chatMessage(&fsm.Notification{Build: b})
		for _, block := range m.slack().Blocks {
			if n := utf8.RuneCountInString(block.Text.Text); n == 0 || n > 3000 {
				t.Errorf("%s: a Slack section has %d characters", char, n)
			}
		}
		embed := m.discord().Embeds[0]
		if utf8.RuneCountInString(embed.Description) > 4096 || utf8.RuneCountInString(embed.Author.Name) > 256 {
			t.Errorf("%s: the Discord embed is too long: %+v", char, embed)
		}
		if body, err := m.encode(fsm.FormatTeams); err != nil || len(body) > 28_000/2 { // Teams counts UTF-16
			t.Errorf("%s: the Teams message has %d bytes: %v", char, len(body), err)
		}
	}
}

func respondWithBody(status int, body string, header ...string) func(http.ResponseWriter) {
	return func(w http.ResponseWriter) {
		respondWith(status, header...)(w)
		_, _ = io.WriteString(w, body)
	}
}

func TestChatResponses(t *testing.T) {
	for _, c := range []struct {
		format  fsm.ChatFormat
		respond func(http.ResponseWriter)
		fate    fsm.DeliveryStatus
		wait    time.Duration
		text    string
	}{
		{fsm.FormatSlack, respondWithBody(429, "rate_limited", "Retry-After", "30"), fsm.DeliveryFailed, 30 * time.Second, ""},
		{fsm.FormatSlack, respondWithBody(500, "rollup_error"), fsm.DeliveryFailed, 0, "rollup_error"},
		{fsm.FormatSlack, respondWithBody(404, "no_service"), fsm.Rejected, 0, "no_service"},
		{fsm.FormatSlack, respondWithBody(404, "Cannot POST /hook/"+chatKey), fsm.Rejected, 0, "/hook/***"},
		{fsm.FormatSlack, respondWith(302, "Location", "/elsewhere"), fsm.Rejected, 0, "redirects"},
		{fsm.FormatDiscord, respondWithBody(429, `{"retry_after":1.5}`), fsm.DeliveryFailed, 1500 * time.Millisecond, ""},
		{fsm.FormatDiscord, respondWithBody(429, `{"retry_after":1e30}`), fsm.DeliveryFailed, fsm.MaxRetryAfter, ""},
		{fsm.FormatDiscord, respondWithBody(404, `{"message":"Unknown Webhook"}`), fsm.Rejected, 0, "Unknown Webhook"},
		{fsm.FormatDiscord, respondWithBody(200, "Microsoft Teams endpoint returned HTTP error 429"), fsm.Delivered, 0, ""},
		{fsm.FormatMatrix, respondWithBody(429, `{"retry_after_ms":2000}`), fsm.DeliveryFailed, 2 * time.Second, ""},
		{fsm.FormatMatrix, respondWithBody(401, `{"error":"Bad token `+chatKey+`"}`), fsm.Rejected, 0, "Bad token ***"},
		{fsm.FormatTeams, respondWith(202), fsm.Delivered, 0, ""},
		{fsm.FormatTeams, respondWithBody(200, "Microsoft Teams endpoint returned HTTP error 429"), fsm.DeliveryFailed, 0, "429"},
		{fsm.FormatTeams, respondWithBody(200, "Microsoft Teams endpoint returned HTTP error 413"), fsm.Rejected, 0, "413"},
	} {
		fx := newFixture(t)
		fx.startChat(c.format, c.respond)
		result := fx.notifier().Test(t.Context(), firstTarget(fx.State()))
		if result.Fate != c.fate || result.Spare != c.wait || !strings.Contains(result.Text, c.text) {
			t.Errorf("%s: got %+v, want %s, a wait of %s and %q", c.format, result, c.fate, c.wait, c.text)
		}
	}
}

// After a rate limit, the messages keep their order, and the retry has the same Matrix transaction ID.
func TestChatOrder(t *testing.T) {
	fx := newFixture(t)
	chat := fx.startChat(fsm.FormatMatrix, respondWithBody(429, `{"retry_after_ms":10}`))
	for _, digit := range []string{"a", "b", "c"} {
		fx.failBuild(strings.Repeat(digit, 40))
	}
	fx.startNotifier()
	fx.waitForDelivery()
	var ids []string
	for _, request := range chat.requests {
		_, rest, _ := strings.Cut(request, "m.room.message/")
		ids = append(ids, strings.Fields(rest)[0])
	}
	if want := []string{"c1-2-1", "c1-2-1", "c1-2-2", "c1-2-3"}; !slices.Equal(ids, want) {
		t.Errorf("transaction IDs = %q, want %q", ids, want)
	}
}

func TestOnChangePayload(t *testing.T) {
	fx := newFixture(t)
	recv := &receiver{t: t}
	server := httptest.NewServer(recv)
	defer server.Close()
	fx.setTarget(fsm.NotificationTarget{
		Name: fsm.WebhookTargetName("x"), Kind: fsm.KindWebhook, URL: server.URL, OnChange: true,
	}, "a shared key")
	fx.failBuild(sha)
	fx.failBuild(strings.Repeat("b", 40))
	fx.startNotifier()
	fx.waitForDelivery()
	if len(recv.messages) != 1 || recv.messages[0].Build.Result != fsm.Errored {
		t.Errorf("received %+v, want only the first error", recv.messages)
	}
}
