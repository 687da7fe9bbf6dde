package forge

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/health"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

// linkProjects returns a state in which the first three projects of a fake GitHub are linked. app may be nil.
func linkProjects(t *testing.T, app *forgetest.App) (*forgetest.Forge, *fsm.State, *Pool) {
	f := &forgetest.Forge{Kind: "github", Token: "token", App: app, Projects: []string{"acme/api", "acme/web", "labs/api", "other/api"}}
	f.Start(t)

	target := fsm.NotificationTarget{
		Name: fsm.ForgeTargetName(strings.TrimPrefix(f.URL, "http://")), Kind: fsm.KindGitHub, URL: f.URL + f.Path(),
		Sealed: []byte(f.Token), Connection: &fsm.ForgeConnection{WebURL: f.URL},
	}
	if app != nil {
		target.Sealed = []byte(app.Key())
		target.Connection.AppID = app.ID
	}

	commands := []fsm.Command{
		{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}},
		{SetListener: &fsm.SetNotificationTarget{Listener: target}},
		{AddRepo: &fsm.AddRepo{Name: "other/api", CloneURL: f.CloneURL("other/api"), By: "ann"}},
	}
	for _, name := range f.Projects[:3] {
		add := &fsm.AddRepo{Name: name, CloneURL: f.CloneURL(name), Link: &fsm.ForgeLink{}, By: "ann"}
		commands = append(commands, fsm.Command{AddRepo: add})
	}
	s, results := fsm.Apply(fsm.New(), 1, 1, commands)
	for _, r := range results {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
	}

	pool := NewPool(func(_ string, sealed []byte) (string, error) { return string(sealed), nil })
	t.Cleanup(pool.CloseIdleConnections)
	return f, s, pool
}

func TestQuotas(t *testing.T) {
	reset := time.Now().Add(time.Hour).Truncate(time.Second).UTC()
	for name, c := range map[string]struct {
		app       *forgetest.App
		remaining map[string]int // by installation
	}{
		"token": {nil, map[string]int{"": 0}},
		"App":   {forgetest.NewApp(), map[string]int{"acme": 0, "labs": 10}},
	} {
		f, s, pool := linkProjects(t, c.app)
		if got := pool.Quotas(t.Context(), s); len(got) > 0 {
			t.Errorf("%s: a server without a limit has %v", name, got)
		}

		f.LimitRate(10, reset)
		target := slices.Collect(s.NotificationTargets())[0]
		client, err := pool.Client(s.ForgeCredentials(target))
		for err == nil {
			_, err = client.Repository(t.Context(), "acme/web")
		}

		got := pool.Quotas(t.Context(), s)
		if len(got) != len(c.remaining) {
			t.Errorf("%s: got %v", name, got)
		}
		for _, q := range got {
			left := c.remaining[q.Installation]
			want := health.Quota{Forge: target.Short(), Installation: q.Installation, Limit: 10, Remaining: left, ResetAt: reset}
			if _, isLow := q.Low(); q != want || isLow != (left == 0) {
				t.Errorf("%s: got %v, want %v; low: %t", name, q, want, isLow)
			}
		}
	}
}

func TestRecentQuotasAsksOnce(t *testing.T) {
	f, s, pool := linkProjects(t, nil)
	f.LimitRate(10, time.Now().Add(time.Hour))

	first, second := pool.RecentQuotas(t.Context(), s), pool.RecentQuotas(t.Context(), s)
	if len(first) != 1 || !slices.Equal(first, second) || f.Requests() != 1 {
		t.Errorf("got %v and %v with %d requests", first, second, f.Requests())
	}
}

func TestQuotasDoNotRepeatARejectedToken(t *testing.T) {
	f, s, pool := linkProjects(t, nil)
	f.SetToken("another")

	for range 3 {
		if got := pool.Quotas(t.Context(), s); len(got) > 0 || f.Requests() != 1 {
			t.Errorf("got %v with %d requests", got, f.Requests())
		}
	}
}
