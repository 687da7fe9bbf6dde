package notice

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// TestSign checks the signature against a Standard Webhooks test vector.
func TestSign(t *testing.T) {
	got := Sign("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330", []byte(`{"test": 2432232314}`))
	if want := "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if Sign("plain", "a", "1", nil) == Sign("plain", "a", "2", nil) {
		t.Error("the signature does not cover the timestamp")
	}
}

// receiver is a webhook endpoint that fails a given number of requests first.
type receiver struct {
	mu       sync.Mutex
	fails    int
	ids      []string
	messages []Message
	t        *testing.T
}

func (recv *receiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	recv.mu.Lock()
	defer recv.mu.Unlock()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		recv.t.Error(err)
	}
	id, at := r.Header.Get(HeaderID), r.Header.Get(HeaderTimestamp)
	if r.Header.Get(HeaderSignature) != Sign("a shared key", id, at, body) {
		recv.t.Errorf("message %s has the wrong signature %q", id, r.Header.Get(HeaderSignature))
	}
	if recv.fails > 0 {
		recv.fails--
		w.WriteHeader(http.StatusNotFound)
		return
	}
	var m Message
	if err := json.Unmarshal(body, &m); err != nil {
		recv.t.Error(err)
	}
	recv.ids, recv.messages = append(recv.ids, id), append(recv.messages, m)
}

// TestWebhook checks that a receiver that fails at first still gets all of a build's events, in order.
func TestWebhook(t *testing.T) {
	fx := newFixture(t)
	recv := &receiver{t: t, fails: 1}
	server := httptest.NewServer(recv)
	defer server.Close()
	fx.setTarget(fsm.NotificationTarget{Name: fsm.WebhookTargetName("all"), Kind: fsm.KindWebhook,
		URL: server.URL + "/hook?a=b"}, "a shared key")
	b := fx.push("https://git.example.com/acme/api.git", sha)
	fx.assignPlanJob(b)
	fx.finishPlanJob(b, configError)
	fx.startNotifier()
	fx.waitForDelivery()
	var statuses []fsm.Status
	for _, m := range recv.messages {
		if m.Type != "build" || m.Cluster != "c1" || m.Build.ID != b || m.Build.SHA != sha ||
			m.Build.URL != "http://narwhal.example.com/builds/1" {
			t.Errorf("received %+v, %+v", m, m.Build)
		}
		statuses = append(statuses, m.Build.Status)
	}
	if want := []fsm.Status{fsm.Queued, fsm.Running, fsm.Errored}; !slices.Equal(statuses, want) {
		t.Errorf("received statuses %s, want %s", statuses, want)
	}
	if !slices.Equal(recv.ids, []string{"c1-2-1", "c1-2-2", "c1-2-3"}) {
		t.Errorf("message IDs = %s", recv.ids)
	}
	result := fx.notifier().Test(t.Context(), firstTarget(fx.State()))
	if last := recv.messages[len(recv.messages)-1]; result.Fate != fsm.Delivered || last.Type != "test" || last.Build != nil {
		t.Errorf("test: result %+v, received %+v", result, last)
	}
}

// TestUnreachable checks that a connection error does not reveal the URL's path.
func TestUnreachable(t *testing.T) {
	server := httptest.NewServer(nil)
	server.Close()
	target := fsm.NotificationTarget{Name: fsm.WebhookTargetName("x"), Kind: fsm.KindWebhook, URL: server.URL + "/hidden"}
	target.Sealed = []byte(target.SealedFor() + "=key")
	if result := newFixture(t).notifier().Test(t.Context(), &target); result.Fate != fsm.DeliveryFailed ||
		!strings.Contains(result.Text, "refused") || strings.Contains(result.Text, "hidden") {
		t.Errorf("result = %+v", result)
	}
}

// TestDue checks which notifications are due while a target fails and recovers.
func TestDue(t *testing.T) {
	fx := newFixture(t)
	fx.setTarget(fsm.NotificationTarget{Name: fsm.WebhookTargetName("x"), Kind: fsm.KindWebhook, URL: "http://x"}, "key")
	record := func(seq uint64, try int, result fsm.DeliveryResult) {
		fx.must(fsm.Command{SettleNotice: &fsm.RecordDelivery{To: "webhook/x", Seq: seq, Try: try, Answer: result}})
	}
	want := func(name string, busy map[lane]bool, after time.Duration, seqs ...uint64) {
		t.Helper()
		due, _ := Due(fx.State(), busy, time.Now().Add(after))
		var got []uint64
		for _, n := range due {
			got = append(got, n.Seq)
		}
		if !slices.Equal(got, seqs) {
			t.Errorf("%s: %v are due, want %v", name, got, seqs)
		}
	}
	for i := range 6 {
		fx.push("", strings.Repeat(string(rune('a'+i)), 40))
	}
	want("initially", nil, 0, 1, 2, 3, 4)
	first, _ := fx.State().Build(1)
	want("first lane busy", map[lane]bool{{target: "webhook/x", subject: first.Key}: true}, 0, 2, 3, 4)
	fx.assignPlanJob(1) // notification 7
	want("second notification in a busy lane", map[lane]bool{{target: "webhook/x", subject: first.Key}: true}, 0, 2, 3, 4)
	for seq := range uint64(5) {
		record(seq+1, 0, fsm.DeliveryResult{Fate: fsm.DeliveryFailed})
	}
	want("during backoff", nil, 0, 6)
	want("after backoff", nil, fsm.MaxBackoff, 6, 1)
	want("clock set back", nil, -2*fsm.MaxRetryAfter, 6, 1)
	record(1, 1, fsm.DeliveryResult{Fate: fsm.DeliveryFailed, Spare: time.Minute})
	want("during Retry-After", nil, 0)
	want("later", nil, time.Hour, 6, 2)
	record(6, 0, fsm.DeliveryResult{Fate: fsm.Delivered})
	want("after recovery", nil, 0, 1, 2, 3, 4)
}
