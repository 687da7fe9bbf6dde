package api_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

func TestPeerCacheRoute(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	post := func(at fsm.NodeID, body string) (int, string) {
		resp, err := apitest.Client.Post(w.Nodes[at].Private.URL+api.CachePath, "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()
		var text bytes.Buffer
		if _, err := text.ReadFrom(resp.Body); err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, text.String()
	}
	find := `{"find":{"repo":"acme/api","scopes":["repo"],"key":"k-2","restore":["k-"]}}`
	if status, _ := post("a", find); status != 204 {
		t.Errorf("find in an empty cache: status %d", status)
	}
	save := `{"save":{"entry":{"repo":"acme/api","scope":"repo","key":"k-1","blob":{"digest":"` +
		strings.Repeat("ab", 32) + `","size":7}}}}`
	if status, text := post("a", save); status != 204 {
		t.Errorf("save: status %d %s", status, text)
	}
	if status, text := post("a", find); status != 200 || !strings.Contains(text, `"k-1"`) {
		t.Errorf("find after save: status %d %s", status, text)
	}
	holders := `{"holders":{"repo":"acme/api","scope":"repo","key":"k-1","blob":{"digest":"` +
		strings.Repeat("ab", 32) + `","holders":["a","b"]}}}`
	if status, text := post("a", holders); status != 204 {
		t.Errorf("holders: status %d %s", status, text)
	}
	if _, text := post("a", find); !strings.Contains(strings.Join(strings.Fields(text), ""), `["a","b"]`) {
		t.Errorf("find after holders: %s", text)
	}
	if status, _ := post("b", find); status != 503 {
		t.Errorf("find on a follower: status %d", status)
	}
	if status, _ := post("a", `{`); status != 422 {
		t.Errorf("bad body: status %d", status)
	}
	if status := w.Nodes["a"].Call("POST", api.CachePath, find).Status; status != 404 {
		t.Errorf("on the public port: status %d", status)
	}
}
