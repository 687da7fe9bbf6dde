package fsm

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// notificationCommand parses the script commands for notification targets.
func (env *scriptEnv) notificationCommand(f []string, arg func(int) string, opt lineOptions) (Command, bool) {
	switch f[0] {
	case "listen": // listen NAME KIND [repos=PATTERN] [on=STATUS/…] [change=1] [format=F]: sets a notification target
		target := NotificationTarget{
			Name: arg(1), Kind: TargetKind(arg(2)), URL: "https://" + arg(1), Sealed: []byte("s"), By: "somebody",
			Repos: opt["repos"], OnChange: opt["change"] != "", Format: ChatFormat(opt["format"]),
		}
		if on, ok := opt["on"]; ok {
			for s := range strings.SplitSeq(on, "/") {
				target.On = append(target.On, Status(s))
			}
		}
		return Command{SetListener: &SetNotificationTarget{Listener: target}}, true
	case "jobstatuses": // jobstatuses NAME on|off
		return Command{SetJobStatuses: &SetJobStatuses{Name: arg(1), On: arg(2) == "on", By: "somebody"}}, true
	case "unlisten": // unlisten NAME: removes a notification target
		return Command{RemoveListener: &RemoveNotificationTarget{Name: arg(1), By: "somebody"}}, true
	case "settle": // settle NAME SEQ STATUS [try=N] [code=HTTP] [spare=RETRY_AFTER]: records a delivery result
		var seq uint64
		_, err := fmt.Sscan(arg(2), &seq)
		env.check(err)
		spare, err := time.ParseDuration(opt.get("spare", "0s"))
		env.check(err)
		return Command{SettleNotice: &RecordDelivery{To: arg(1), Seq: seq, Try: int(opt.num(env, "try", 0)),
			Answer: DeliveryResult{Fate: DeliveryStatus(arg(3)), Code: int(opt.num(env, "code", 0)), Spare: spare}}}, true
	}
	return Command{}, false
}

// notifications prints each target and its pending notifications.
func (env *scriptEnv) notifications() string {
	var b strings.Builder
	for target := range env.state.NotificationTargets() {
		fmt.Fprintf(&b, "%s: waiting %d, dropped %d", target.Name, target.Waiting, target.Dropped)
		if target.Fails > 0 {
			fmt.Fprintf(&b, ", failed %d times, backoff %s, retry-after: %v", target.Fails, target.RestUntil.Sub(env.state.Now()), target.Spared)
		}
		if target.Last != nil {
			fmt.Fprintf(&b, ", last %s of build %d", target.Last.Fate, target.Last.Build)
		}
		b.WriteString("\n")
		for n := range env.state.Notifications(target.Name) {
			fmt.Fprintf(&b, "  %d. build %d %s%s, tries %d", n.Seq, n.Build.ID, n.Build.Status, verdict(n.Build), n.Tries)
			if j := n.Job; j != nil {
				fmt.Fprintf(&b, ", job %s: %s", j.Name, j.Status)
			}
			if n.Previous != "" {
				fmt.Fprintf(&b, ", previously %s", n.Previous)
			}
			if n.Refused {
				b.WriteString(", rejected")
			}
			b.WriteString("\n")
		}
	}
	return b.String()
}

// verdict formats a build's verdict, if it has one.
func verdict(b *Build) (text string) {
	if b.Verdict != "" {
		text = fmt.Sprintf(" (forge: %s)", b.Verdict)
	}
	if b.ApprovalWait > 0 {
		text += fmt.Sprintf(" (waited %s, ran %s)", b.ApprovalWait, b.Duration())
	}
	return text
}

// drawNotificationCommand draws a command that sets or removes a target, or records a delivery.
func drawNotificationCommand(t *rapid.T, s *State) Command {
	target := rapid.SampledFrom([]NotificationTarget{
		{Name: ForgeTargetName("a"), Kind: KindGitHub, JobStatuses: true}, {Name: WebhookTargetName("w"), Kind: KindWebhook},
		{Name: WebhookTargetName("v"), Kind: KindWebhook, On: []Status{Passed}},
		{Name: WebhookTargetName("c"), Kind: KindWebhook, Format: FormatSlack, OnChange: true},
	}).Draw(t, "listener")
	target.URL, target.Sealed = "http://x", []byte("s")
	for n := range s.Notifications(target.Name) {
		if rapid.Bool().Draw(t, "answers") {
			status := rapid.SampledFrom([]DeliveryStatus{Delivered, DeliveryFailed, Rejected}).Draw(t, "fate")
			return Command{SettleNotice: &RecordDelivery{To: n.To, Seq: n.Seq, Try: n.Tries, Answer: DeliveryResult{Fate: status}}}
		}
	}
	if rapid.IntRange(0, 4).Draw(t, "goes") == 0 {
		return Command{RemoveListener: &RemoveNotificationTarget{Name: target.Name}}
	}
	return Command{SetListener: &SetNotificationTarget{Listener: target}}
}

// A target that accepts nothing keeps only its newest maxNotifications notifications.
func TestNotificationsAreBounded(t *testing.T) {
	s := newCurrentState()
	do := func(c Command) error {
		t.Helper()
		var results []Result
		s, results = Apply(s, s.Index()+1, 1, []Command{c})
		return results[0].Err
	}
	addTarget := func(name string) error {
		return do(Command{SetListener: &SetNotificationTarget{Listener: NotificationTarget{
			Name: WebhookTargetName(name), Kind: KindWebhook, URL: "http://x", Sealed: []byte("s"),
		}}})
	}
	if err := addTarget("a"); err != nil {
		t.Fatal(err)
	}
	for i := range maxNotifications + 10 {
		if err := do(Command{AddBuild: &AddBuild{Key: fmt.Sprint(i), Commit: Commit{Repo: "r", SHA: fmt.Sprint(i)}}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Verify(); err != nil {
		t.Fatal(err)
	}
	target, _ := s.NotificationTarget(WebhookTargetName("a"))
	if target.Waiting != maxNotifications || target.Dropped != 10 {
		t.Errorf("%d pending and %d dropped, want maxNotifications and 10", target.Waiting, target.Dropped)
	}
	for n := range s.Notifications(target.Name) {
		if n.Build.ID != 11 {
			t.Errorf("the oldest notification is for build %d, want 11", n.Build.ID)
		}
		break
	}
	for i := range maxTargets - 1 {
		if err := addTarget(fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
	}
	if err := addTarget("one more"); !errors.Is(err, ErrTooMany) {
		t.Errorf("adding more than %d targets: got %v, want ErrTooMany", maxTargets, err)
	}
	if err := addTarget("a"); err != nil {
		t.Errorf("updating an existing target at the limit: %v", err)
	}
}

// A target cannot be added while some nodes are too old to send notifications.
func TestTargetsRequireStateVersion(t *testing.T) {
	_, results := Apply(New(), 1, 1, []Command{{SetListener: &SetNotificationTarget{Listener: NotificationTarget{Name: ForgeTargetName("x"), Kind: KindGitea, URL: "http://x", Sealed: []byte("s")}}}})
	if !errors.Is(results[0].Err, ErrVersionTooNew) {
		t.Errorf("state version 1: got %v, want ErrVersionTooNew", results[0].Err)
	}
}

func TestAddress(t *testing.T) {
	for url, want := range map[string]string{
		"https://GitHub.com/Acme/Api.git":         "github.com/acme/api",
		"http://127.0.0.1:3000/acme/api.git":      "127.0.0.1:3000/acme/api",
		"ssh://git@git.example.com:2222/acme/api": "git.example.com/acme/api",
		"https://example.com/gitlab/a/b/c.git/":   "example.com/gitlab/a/b/c",
		"file:///srv/repository":                  "",
		"":                                        "",
		"://":                                     "",
		"https://user:secret@git.example.com/a/b.git": "git.example.com/a/b",
	} {
		if got := (Commit{CloneURL: url}).Address(); got != want {
			t.Errorf("address of %s = %q, want %q", url, got, want)
		}
	}
}

// An older node would send a chat webhook's secret URL as a signing key, or ignore OnChange.
func TestChatTargetsRequireStateVersion(t *testing.T) {
	s, _ := Apply(New(), 1, 1, []Command{{RaiseVersion: &RaiseVersion{Version: stateversion.Trust - 1}}})
	for _, target := range []NotificationTarget{{Format: FormatSlack}, {OnChange: true}, {JobStatuses: true}} {
		target.Name, target.Kind, target.URL, target.Sealed = WebhookTargetName("x"), KindWebhook, "http://x", []byte("s")
		_, results := Apply(s, 2, 1, []Command{{SetListener: &SetNotificationTarget{Listener: target}}})
		if !errors.Is(results[0].Err, ErrVersionTooNew) {
			t.Errorf("%+v: got %v, want ErrVersionTooNew", target, results[0].Err)
		}
	}
}

// The results of a webhook are bounded. A failure outlasts newer passed results, and a rename of its repository.
func TestRefResultsAreBounded(t *testing.T) {
	tx := begin(newCurrentState(), 1)
	name := WebhookTargetName("x")
	tx.putTarget(&NotificationTarget{Name: name, Kind: KindWebhook, OnChange: true})
	tx.notify(&Build{ID: 1, Status: Failed, Commit: Commit{Repo: "old", Ref: "main"}})
	for i := range maxRefResults {
		tx.notify(&Build{ID: BuildID(2 + i), Status: Passed, Commit: Commit{Repo: "other", Ref: fmt.Sprint(i)}})
	}
	tx.moveScopes("old", "new")
	tx.notify(&Build{ID: 5000, Status: Passed, Commit: Commit{Repo: "new", Ref: "main"}})
	target, _ := tx.targets.Get([]byte(name))
	if sent := tx.notificationsTo(name); len(target.Results) != maxRefResults || len(sent) != 2 || sent[1].Previous != Failed {
		t.Errorf("%d results and %d notifications, want maxRefResults, a failure and its fix", len(target.Results), len(sent))
	}
}
