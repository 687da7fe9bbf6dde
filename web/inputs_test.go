package web_test

import (
	"context"
	"maps"
	"net/url"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// TestDeclaredInputs checks that the retry form has a field for each declared input, even if planning failed because
// one was missing. The declarations come from the node that ran the plan job.
func TestDeclaredInputs(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c")
	w.Nodes["c"].Inputs = []pipeline.Input{
		{Name: "level", Type: "choice", Options: []string{"info", "debug"}, Default: "info", HasDefault: true,
			Description: "how <loud>"},
		{Name: "place", Type: "string", Required: true}, {Name: "times", Type: "number"},
		{Name: "dry", Type: "boolean", Default: "false"},
	}
	w.Nodes["c"].AppliesLog = false
	n := w.Nodes["b"]
	for range 2 {
		id := w.Build()
		w.Assign(job(id, 0), "c")
		w.Finish(job(id, 0), fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig, Message: "place is required"})
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	b, _ := n.State().Build(1)
	if _, err := n.Server.Inputs(canceled, b); err == nil {
		t.Error("Inputs succeeded with a canceled context")
	}
	page := n.Call("GET", "/builds/1?tab=overview", "").Want(200) // the canceled call must not affect later ones
	wantPolicy(t, "a build with inputs", page)
	wantText(t, "the build page", page.Body, []string{
		`<details class="menu" open>`, `name="fields"`, `<option selected>info</option><option>debug</option>`, `how &lt;loud&gt;`, `name="input.place"`, `>place (required)`,
		`inputmode="decimal"`, `<option>true</option><option selected>false</option>`, `<code>level</code> (one of info, debug; default info), <code>place</code> (string; required)`,
	}, []string{`name="inputs"`})

	form := url.Values{"key": {"k"}, "fields": {"yes"}, "input.level": {"debug"}, "input.place": {"here\r\nand there"},
		"input.times": {""}, "input.dry": {"false"}}
	n.PostForm(n.SignIn(), "/builds/1/retry", form, "Sec-Fetch-Site", "same-origin").Want(303)
	want := map[string]string{"level": "debug", "place": "here\nand there", "dry": "false"}
	if b, ok := n.State().Build(3); !ok || !maps.Equal(b.Inputs, want) {
		t.Errorf("retry inputs = %q, want %q", b.Inputs, want)
	}

	w.Nodes["c"].Down = true
	wantText(t, "cached declarations", n.Call("GET", "/builds/1", "").Want(200).Body, []string{`name="input.place"`}, nil)
	wantText(t, "planning node is down", n.Call("GET", "/builds/2", "").Want(200).Body, []string{`name="inputs"`}, []string{`name="input.place"`, `class="menu" open`})
	n.Call("GET", "/api/v1/builds/2/inputs", "").Want(503)
}
