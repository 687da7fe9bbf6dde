package api_test

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

func TestChatWebhooks(t *testing.T) {
	_, n := newNotificationWorld(t)
	const secretURL = "https://chat.example.com/T0/swordfish?sig=swordfish"
	put := func(name, body, wantSecret string) {
		t.Helper()
		var generated api.WebhookSecret
		n.Call("PUT", "/api/v1/webhooks/"+name, body).Want(200).Decode(&generated)
		target, _ := n.State().NotificationTarget(fsm.WebhookTargetName(name))
		got, err := apitest.Box(t).Open("", target.SealedFor(), target.Sealed)
		if err != nil || got != wantSecret || generated.Secret != "" {
			t.Errorf("%s: stored %q (%v) and generated %q, want only %q", body, got, err, generated.Secret, wantSecret)
		}
	}
	put("chat", `{"format":"slack","url":"`+secretURL+`"}`, secretURL)
	put("chat", `{"format":"slack","url":"https://chat.example.com/***","on_change":true}`, secretURL)
	put("room", `{"format":"matrix","url":"https://m.example.com","room":"!a:example.com","secret":"swordfish"}`, "swordfish")
	put("room", `{"format":"matrix","url":"https://m.example.com","room":"!b"}`, "swordfish")

	var page struct{ Webhooks []api.Webhook }
	listed := n.Call("GET", "/api/v1/webhooks", "").Want(200)
	listed.Decode(&page)
	if chat := page.Webhooks[0]; strings.Contains(listed.Body, "swordfish") || chat.Format != fsm.FormatSlack ||
		!chat.OnChange || len(chat.On) != 3 || page.Webhooks[1].Room != "!b" {
		t.Errorf("unexpected list: %s", listed.Body)
	}
}

func TestInvalidChatWebhooks(t *testing.T) {
	_, n := newNotificationWorld(t)
	n.Call("PUT", "/api/v1/webhooks/x", `{"format":"slack","url":"https://a.example.com/key"}`).Want(200)
	for body, field := range map[string]string{
		`{"format":"irc","url":"https://a.example.com/x"}`:                                     "format",
		`{"url":"https://a.example.com/***"}`:                                                  "url:",
		`{"format":"slack","url":"https://b.example.com/***"}`:                                 "url:",
		`{"format":"slack","url":"https://a.example.com"}`:                                     "url:",
		`{"format":"slack","url":""}`:                                                          "url:",
		`{"format":"slack","url":"https://a.example.com/x","secret":"s"}`:                      "secret:",
		`{"format":"teams","url":"https://a.example.com/x","room":"!a"}`:                       "room:",
		`{"format":"matrix","url":"https://a.example.com","room":"#ci:a","secret":"s"}`:        "room:",
		`{"format":"matrix","url":"https://a.example.com","room":"!a"}`:                        "secret:",
		`{"format":"matrix","url":"https://a.example.com/_matrix/x","room":"!a","secret":"s"}`: "url:",
		`{"url":"https://a.example.com/x","on_change":true,"on":["running"]}`:                  "on:",
	} {
		if resp := n.Call("PUT", "/api/v1/webhooks/x", body); resp.Status != 422 || !strings.Contains(resp.Body, field) {
			t.Errorf("%s: response %d %s, want an error about %s", body, resp.Status, resp.Body, field)
		}
	}
}
