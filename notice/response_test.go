package notice

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

func TestClassifyResponse(t *testing.T) {
	soon := strconv.FormatInt(time.Now().Add(time.Hour/2).Unix(), 10)
	for _, test := range []struct {
		kind      fsm.TargetKind
		status    int
		header    []string
		want      fsm.DeliveryStatus
		wantsWait bool
	}{
		{fsm.KindGitHub, 201, nil, fsm.Delivered, false},
		{fsm.KindGitHub, 401, nil, fsm.Rejected, false},
		{fsm.KindGitHub, 403, nil, fsm.Rejected, false},
		{fsm.KindGitHub, 403, []string{"Retry-After", "60"}, fsm.DeliveryFailed, true},
		{fsm.KindGitHub, 403, []string{"X-RateLimit-Remaining", "0", "X-RateLimit-Reset", soon}, fsm.DeliveryFailed, true},
		{fsm.KindGitHub, 403, []string{"X-RateLimit-Remaining", "12", "X-RateLimit-Reset", soon}, fsm.Rejected, false},
		{fsm.KindGitHub, 429, nil, fsm.DeliveryFailed, true},
		{fsm.KindGitHub, 404, []string{"X-RateLimit-Remaining", "0", "X-RateLimit-Reset", soon}, fsm.Rejected, false},
		{fsm.KindGitLab, 429, []string{"RateLimit-Remaining", "0", "RateLimit-Reset", soon}, fsm.DeliveryFailed, true},
		{fsm.KindGitLab, 409, nil, fsm.DeliveryFailed, false},
		{fsm.KindGitea, 429, []string{"Retry-After", "Fri, 01 Jan 2100 00:00:00 GMT"}, fsm.DeliveryFailed, true},
		{fsm.KindGitea, 501, nil, fsm.Rejected, false},
		{fsm.KindWebhook, 410, []string{"Retry-After", "60"}, fsm.Rejected, false},
		{fsm.KindGitLab, 404, nil, fsm.Rejected, false},
		{fsm.KindGitLab, 429, nil, fsm.DeliveryFailed, false},
		{fsm.KindGitea, 422, nil, fsm.Rejected, false},
		{fsm.KindGitea, 500, nil, fsm.DeliveryFailed, false},
		{fsm.KindGitea, 503, []string{"Retry-After", "999999999"}, fsm.DeliveryFailed, true},
		{fsm.KindWebhook, 204, nil, fsm.Delivered, false},
		{fsm.KindWebhook, 404, nil, fsm.DeliveryFailed, false},
		{fsm.KindWebhook, 410, nil, fsm.Rejected, false},
		{fsm.KindWebhook, 302, nil, fsm.Rejected, false},
	} {
		w := httptest.NewRecorder()
		respondWith(test.status, test.header...)(w)
		_, _ = w.WriteString("{}")
		result := classifyResponse(&fsm.NotificationTarget{Kind: test.kind}, w.Result(), "secret")
		if result.Fate != test.want || (result.Spare > 0) != test.wantsWait || result.Spare > fsm.MaxRetryAfter || result.Code != test.status {
			t.Errorf("%s %d %v: %+v, want %s", test.kind, test.status, test.header, result, test.want)
		}
	}
}

// Traefik and Envoy respond with 404 while the forge behind them restarts.
func TestNotFoundFromAProxyIsRetried(t *testing.T) {
	for body, want := range map[string]fsm.DeliveryStatus{
		"404 page not found\n": fsm.DeliveryFailed, "": fsm.DeliveryFailed, `{"message": "Not Found"}`: fsm.Rejected,
	} {
		for _, kind := range []fsm.TargetKind{fsm.KindGitHub, fsm.KindGitLab, fsm.KindGitea} {
			w := httptest.NewRecorder()
			respondWithBody(http.StatusNotFound, body)(w)

			if result := classifyResponse(&fsm.NotificationTarget{Kind: kind}, w.Result(), "secret"); result.Fate != want {
				t.Errorf("%s, %q: %+v, want %s", kind, body, result, want)
			}
		}
	}
}

func TestRateLimitWithoutHeaders(t *testing.T) {
	const (
		secondary = `{"message": "You have exceeded a secondary rate limit."}`
		tooQuick  = `{"message": "Validation Failed", "errors": [{"message": "was submitted too quickly"}]}`
	)
	for _, test := range []struct {
		target fsm.NotificationTarget
		status int
		body   string
		want   fsm.DeliveryStatus
		wait   time.Duration
	}{
		{fsm.NotificationTarget{Kind: fsm.KindGitHub}, 403, secondary, fsm.DeliveryFailed, time.Minute},
		{fsm.NotificationTarget{Kind: fsm.KindGitHub, Fails: 2}, 403, secondary, fsm.DeliveryFailed, 4 * time.Minute},
		{fsm.NotificationTarget{Kind: fsm.KindGitHub, Fails: 99}, 403, secondary, fsm.DeliveryFailed, 8 * time.Minute},
		{fsm.NotificationTarget{Kind: fsm.KindGitHub}, 422, tooQuick, fsm.DeliveryFailed, time.Minute},
		{fsm.NotificationTarget{Kind: fsm.KindGitHub}, 403, "Resource not accessible by this token", fsm.Rejected, 0},
		{fsm.NotificationTarget{Kind: fsm.KindGitea}, 403, "Rate limit exceeded", fsm.DeliveryFailed, 0},
	} {
		w := httptest.NewRecorder()
		respondWith(test.status, "X-RateLimit-Remaining", "4990")(w)
		_, _ = w.WriteString(test.body)
		if result := classifyResponse(&test.target, w.Result(), "secret"); result.Fate != test.want || result.Spare != test.wait {
			t.Errorf("%+v: %+v", test, result)
		}
	}
}

func TestHTTPSToPlainServerIsNotRetried(t *testing.T) {
	fx := newFixture(t)
	_, cloneURL := fx.startForge("gitea", "right")
	target := *firstTarget(fx.State())
	target.URL = strings.Replace(target.URL, "http:", "https:", 1)
	fx.setTarget(target, "right")
	b := &fsm.Build{Status: fsm.Queued, Commit: fsm.Commit{CloneURL: cloneURL, SHA: sha}}
	if result := fx.notifier().post(t.Context(), firstTarget(fx.State()), &fsm.Notification{Build: b}); result.Fate != fsm.Rejected {
		t.Errorf("result %+v", result)
	}
}

// TestResultMasksSecret checks a response that echoes the secret.
func TestResultMasksSecret(t *testing.T) {
	w := httptest.NewRecorder()
	w.WriteHeader(http.StatusBadRequest)
	_, _ = w.WriteString(`{"message": "no such token:\u001b[31m secret"}`)
	if result := classifyResponse(&fsm.NotificationTarget{Kind: fsm.KindGitea}, w.Result(),
		"secret"); result.Text != "Bad Request: no such token: [31m ***" {
		t.Errorf("stored text = %q", result.Text)
	}
}
