package connector

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

func TestLocalAddress(t *testing.T) {
	zone := map[string]string{
		"lan.test": "::ffff:192.168.1.5", "vpn.test": "100.100.1.1", "both.test": "203.0.113.1 fd00::1",
		"public.test": "203.0.113.1 2001:db8::1",
	}
	c := New(nil, func(_ context.Context, _, host string) (addrs []netip.Addr, err error) {
		if zone[host] == "" {
			return nil, errors.New("no such host")
		}
		for text := range strings.FieldsSeq(zone[host]) {
			addrs = append(addrs, netip.MustParseAddr(text))
		}
		return addrs, nil
	})
	for host, want := range map[string]string{
		"lan.test:9797": "192.168.1.5", "vpn.test": "100.100.1.1", "both.test": "fd00::1", "public.test": "", "unknown.test": "",
		"10.0.0.1": "10.0.0.1", "[::1]:9797": "::1", "203.0.113.1": "",
	} {
		if got := c.LocalAddress(t.Context(), "https://"+host+"/hooks/gitea"); got != want {
			t.Errorf("%s: got %q, want %q", host, got, want)
		}
	}
}

func TestCheckIdentity(t *testing.T) {
	pool := forge.NewPool(func(_ string, sealed []byte) (string, error) { return string(sealed), nil })
	defer pool.CloseIdleConnections()
	for _, kind := range []string{"github", "gitlab", "gitea"} {
		fake := (&forgetest.Forge{Kind: kind, Token: "token", Projects: []string{"acme/api", "acme/web"}}).Start(t)
		s, _ := fsm.Apply(fsm.New(), 1, 1, []fsm.Command{
			{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}},
			{SetListener: &fsm.SetNotificationTarget{Listener: fsm.NotificationTarget{
				Name: fsm.ForgeTargetName(strings.TrimPrefix(fake.URL, "http://")), Kind: fsm.TargetKind(kind),
				URL: fake.URL + fake.Path(), Sealed: []byte("token"), Connection: &fsm.ForgeConnection{WebURL: fake.URL},
			}}},
		})
		want := func(step, path, problem string) {
			r := &fsm.Repo{Name: "api", CloneURL: fake.CloneURL(path), ForgeID: "1", Link: &fsm.ForgeLink{}}
			err := New(pool, nil).CheckIdentity(t.Context(), s, r)
			if (err == nil) != (problem == "") || err != nil && !strings.Contains(err.Error(), problem) {
				t.Errorf("%s, %s: error = %v, want %q", kind, step, err, problem)
			}
			if errors.Is(err, ErrOutage) != (step == "outage") {
				t.Errorf("%s, %s: error = %v; only an outage must match ErrOutage", kind, step, err)
			}
			if err != nil && failedstart.IsOutage(err.Error()) != (step == "outage") {
				t.Errorf("%s, %s: error = %v; only an outage must make a job wait", kind, step, err)
			}
		}
		want("unchanged", "acme/api", "")
		want("not visible", "acme/hidden", "cannot confirm")
		fake.Rename(t, "acme/api", "acme/core")
		want("renamed", "acme/api", "")
		fake.Rename(t, "acme/web", "acme/api")
		want("replaced", "acme/api", "ID 2, not 1")
		fake.Rename(t, "acme/api", "acme/web")
		want("replaced and renamed", "acme/api", "ID 2, not 1")
		for _, code := range []int{http.StatusFound, http.StatusMethodNotAllowed} {
			fake.Override(func(w http.ResponseWriter) {
				w.Header().Set("Location", "/login")
				w.WriteHeader(code)
			})
			want("a proxy responds", "acme/api", "cannot confirm")
		}

		for _, respond := range []func(http.ResponseWriter){
			func(w http.ResponseWriter) { w.WriteHeader(http.StatusServiceUnavailable) },
			func(w http.ResponseWriter) { w.WriteHeader(http.StatusTooManyRequests) },
			func(w http.ResponseWriter) { http.Error(w, "API rate limit exceeded", http.StatusForbidden) },
			func(w http.ResponseWriter) { http.Error(w, "<h1>Maintenance</h1>", http.StatusOK) },
			func(http.ResponseWriter) { panic(http.ErrAbortHandler) },
		} {
			fake.Override(respond)
			want("outage", "acme/api", "cannot confirm")
		}
	}
}
