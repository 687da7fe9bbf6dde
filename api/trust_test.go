package api_test

import (
	"testing"

	"github.com/codepr/narwhal/api"
)

func TestRequestedRefsAreUnverified(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	pushed := w.Build()
	var requested api.Build
	n.Call("POST", "/api/v1/builds", newBuild).Want(201).Into(&requested)
	n.Call("POST", "/api/v1/builds/"+itoa(pushed)+"/retry", "").Want(201)
	n.Call("POST", "/api/v1/builds/"+itoa(requested.ID)+"/retry", "").Want(201)
	n.Call("POST", "/api/v1/push?repo=acme/api&sha="+sha, bundle).Want(201)
	for b := range n.State().Builds(0) {
		if want := b.ID == requested.ID || b.RetryOf == requested.ID; b.Commit.Unverified != want {
			t.Errorf("build %d: Unverified is %v, want %v", b.ID, b.Commit.Unverified, want)
		}
	}
}
