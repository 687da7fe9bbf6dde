package client_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
)

func TestNoRedirectFromHTTPSToHTTP(t *testing.T) {
	leader := fakeNode(t, func(http.ResponseWriter, *http.Request) { t.Error("the client sent its token over http") })
	var requests atomic.Int32
	proxy := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		w.Header().Set(api.HeaderLeader, strings.TrimPrefix(leader, "http://"))
		http.Redirect(w, r, leader+r.URL.Path, http.StatusTemporaryRedirect)
	}))
	t.Cleanup(proxy.Close)
	c, err := client.New(client.Config{Addrs: []string{proxy.URL}, Token: token, Transport: proxy.Client().Transport})
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.CreateBuild(t.Context(), api.NewBuild{Repo: "acme/api"}, "key")
	if err == nil || !strings.Contains(err.Error(), "--trusted-proxy") || requests.Load() != 1 {
		t.Errorf("got %v after %d requests, want an error with the fix after one", err, requests.Load())
	}
}
