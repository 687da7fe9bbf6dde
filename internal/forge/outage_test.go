package forge

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

// startAppLogins returns a fake GitHub, and a function that gets a clone login from its App.
func startAppLogins(t *testing.T) (*forgetest.Forge, func(repo string) error) {
	f := (&forgetest.Forge{Kind: "github", App: forgetest.NewApp(), Projects: []string{"acme/api", "other/api"}}).Start(t)
	pool := NewPool(func(string, []byte) (string, error) { return f.App.Key(), nil })
	t.Cleanup(pool.CloseIdleConnections)

	credentials := &fsm.ForgeCredentials{Kind: fsm.KindGitHub, URL: f.URL + f.Path(), AppID: f.App.ID}
	return f, func(repo string) error {
		_, err := pool.CloneLogin(t.Context(), credentials, repo)
		return err
	}
}

func TestTextOfAnOutageIsRecognised(t *testing.T) {
	f, login := startAppLogins(t)
	for _, tt := range []struct {
		code   int
		body   string
		outage bool
	}{
		{502, "upstream not found", true}, {520, "", true}, {408, "", true}, {429, "", true},
		{403, "You have triggered an abuse detection mechanism", true}, {422, "was submitted too quickly", true},
		{401, "Bad credentials", false}, {403, "This installation has been suspended", false}, {404, "", false},
	} {
		f.Override(func(w http.ResponseWriter) {
			w.WriteHeader(tt.code)
			_, _ = io.WriteString(w, tt.body)
		})
		if err := login("acme/api"); err == nil || failedstart.IsOutage(err.Error()) != tt.outage {
			t.Errorf("%d %s: got %v, want an outage: %v", tt.code, tt.body, err, tt.outage)
		}
	}
}

func TestTokenIsNotRequestedBeforeTheReset(t *testing.T) {
	f, login := startAppLogins(t)
	f.LimitRate(0, time.Now().Add(time.Hour))
	for range 3 {
		if err := login("acme/api"); RetryAfter(err) == 0 || f.Requests() != 1 {
			t.Fatalf("got %v after %d requests, want a wait after one", err, f.Requests())
		}
	}

	f.LimitRate(0, time.Time{})
	if err := login("other/api"); err != nil {
		t.Errorf("another installation: %v", err)
	}
}
