package fsm

import (
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

func TestDoctorBuildsSendNoNotifications(t *testing.T) {
	for name, test := range map[string]struct {
		commit  Commit
		version uint
		silent  bool
	}{
		"test build":          {Commit{Repo: DoctorRepo, Bundle: "b"}, StateVersion, true},
		"during an upgrade":   {Commit{Repo: DoctorRepo, Bundle: "b"}, stateversion.Outcomes - 1, false},
		"commit of a remote":  {Commit{Repo: DoctorRepo}, StateVersion, false},
		"upload of any other": {Commit{Repo: "acme/api", Bundle: "b"}, StateVersion, false},
	} {
		tx := begin(newCurrentState(), 1)
		tx.version, tx.sinks.Events = test.version, true
		hook, firstEvent := WebhookTargetName("all"), tx.nextEvent
		tx.putTarget(&NotificationTarget{Name: hook, Kind: KindWebhook})
		tx.emitBuild(&Build{ID: 1, Status: Failed, Commit: test.commit})
		notified, published := len(tx.notificationsTo(hook)) > 0, tx.nextEvent > firstEvent
		if notified == test.silent || published == test.silent {
			t.Errorf("%s: notified %t, published %t", name, notified, published)
		}
	}
}
