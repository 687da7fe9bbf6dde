package actions

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/actions/allowlist"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

func TestKindsOfRefs(t *testing.T) {
	w := newWorld(t)
	first := w.commit("tools/a", "1")
	tagObject := w.git("tools/a", "rev-parse", "v1")
	w.git("tools/a", "tag", "both", "v1")
	w.commit("tools/a", "2")
	w.git("tools/a", "branch", "both")
	w.git("tools/a", "branch", "release/2")
	for ref, want := range map[string]string{"v1": "2", "release/2": "2", "both": "1", strings.ToUpper(first): "1", tagObject: "1"} {
		w.state = fsm.New() // so that each is fetched
		n := w.node()
		n.wantVersion(n.pin("tools/a@"+ref), want)
	}
	n := w.node()
	n.wantFailure("tools/a@"+first[:7], workflowFile+":6:7", "full SHA")
	n.wantFailure("tools/a@"+strings.Repeat("1", 40), "not found")
	n.wantFailure("tools/a/missing@v1", "missing/action.yml")
	n.wantFailure("tools/none@v1", "not found")
	n.wantFailure("https://other.test/tools/a@v1", "allow-protocol")
}

func TestFetchedOnceAndCopiedForEachJob(t *testing.T) {
	w := newWorld(t)
	w.commit("tools/a", "1", "~/x", "", "!y", "")
	must(t, os.Symlink("version", filepath.Join(w.root, "tools/a/link")))
	must(t, os.Symlink("/etc/hostname", filepath.Join(w.root, "tools/a/outside")))
	sha := w.commit("tools/a", "1")
	spec, other := w.node().pin("tools/a@v1"), w.node()
	before := w.requests.Load()
	dir := other.wantVersion(spec, "1")
	must(t, os.WriteFile(filepath.Join(dir, "link"), []byte("changed"), 0o644))
	dir = other.wantVersion(other.pin("tools/a@"+sha), "1")
	if n := w.requests.Load() - before; n > 0 {
		t.Errorf("another node sent %d requests", n)
	}
	names, _ := filepath.Glob(filepath.Join(dir, "*"))
	if info, err := os.Stat(filepath.Join(dir, "link")); len(names) != 5 || err != nil || info.Mode()&0o111 != 0o111 {
		t.Errorf("got the files %q; the link leads to %v, %v", names, info, err)
	}
	third := w.node()
	if third.pin("tools/a@v1"); len(third.mirrors.Have()) > 0 {
		t.Error("a plan on another node fetched the commit again")
	}
	for e := range w.state.Caches() {
		if len(e.Blob.Holders) != 2 {
			t.Errorf("%s has the holders %v", e.Key, e.Blob.Holders)
		}
	}
}

func TestPinsOutliveTagsAndArchives(t *testing.T) {
	w := newWorld(t)
	w.commit("tools/a", "1", "ci.yml", "first")
	w.commit("tools/b", "1")
	n := w.node()
	r, placeholder := n.resolver(), pipeline.Job{Deferred: &pipeline.Deferred{}}
	_, _, err := r.OpenWorkflow(t.Context(), workflowFile, "tools/a/ci.yml@main")
	must(t, err)
	must(t, n.pinWith(r, &placeholder, "tools/none@v1", "tools/b@v1"))
	r.Finish(&pipeline.Pipeline{Jobs: []pipeline.Job{placeholder}})
	if placeholder.Workflow.Failure != "" {
		t.Errorf("the placeholder has the failure %q", placeholder.Workflow.Failure)
	}
	spec := n.pin("tools/a@v1")
	w.commit("tools/a", "2", "ci.yml", "second")
	w.commit("tools/b", "2")
	n.wantVersion(n.pin("tools/a@v1"), "2")
	w.blobsLost.Store(true)
	w.node().wantVersion(spec, "1")

	followUp := w.node()
	followUp.work.Workflow.Actions.Pinned = placeholder.Workflow.Actions
	followUp.wantVersion(followUp.pin("tools/b@v1"), "1")
	tree, _, err := followUp.resolver().OpenWorkflow(t.Context(), workflowFile, "tools/a/ci.yml@main")
	must(t, err)
	if text, err := tree.ReadFile("ci.yml"); string(text) != "first" {
		t.Errorf("the follow-up plan reads the workflow %q, %v", text, err)
	}
}

func TestHostDown(t *testing.T) {
	w := newWorld(t)
	n, fork := w.node(), w.node()
	fork.work.Commit.Fork = true
	for _, version := range []string{"1", "2"} {
		w.commit("tools/a", version)
		n.pin("tools/a@v1")
	}
	w.commit("tools/a", "3")
	fork.wantVersion(fork.pin("tools/a@v1"), "3") // it must not affect other builds
	w.down.Store(true)

	n = w.node()
	r, job := n.resolver(), pipeline.Job{}
	must(t, n.pinWith(r, &job, "tools/a@v1"))
	n.wantVersion(job.Workflow, "2")
	var plan pipeline.Pipeline
	r.Finish(&plan)
	if got := plan.Warnings; len(got) != 1 || !strings.Contains(got[0].Message, job.Workflow.Actions[0].SHA) {
		t.Errorf("got the warnings %q", got)
	}
	if err := n.pinWith(r, &job, "tools/a@main"); !IsTransient(err) {
		t.Errorf("without an earlier resolution: got %v, want a transient error", err)
	}
	n.last = true
	n.wantFailure("tools/a@main", "502")

	w.down.Store(false)
	w.git("tools/a", "tag", "-d", "v1")
	n.wantFailure("tools/a@v1", "no tag or branch") // the host's answer has priority
}

func TestNestedActions(t *testing.T) {
	w := newWorld(t)
	w.commit("tools/leaf", "1")
	w.commit("tools/other", "1")
	w.commit("tools/bad", "1", "action.yml", composite("tools/leaf@v9"), "invalid/action.yml", "runs: 1", "docker/Dockerfile", "")
	w.commit("tools/outer", "1", "action.yml", composite("$/inner", "tools/outer@v1"), "inner/action.yaml", composite("tools/leaf@v1"))
	n := w.node()
	n.own = files{"x/action.yml": composite("tools/outer@v1"), "y/action.yml": composite("tools/other@v1"), "z/action.yml": "["}
	var got []string
	for _, a := range n.pin("./x", "./generated", "./z", "actions/checkout@v4\nwith: {path: sub}", "./sub/y", "tools/bad/docker@v1").Actions {
		got = append(got, a.Uses)
	}
	if want := []string{"tools/outer@v1", "tools/leaf@v1", "tools/other@v1", "tools/bad/docker@v1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if spec := n.pin("actions/checkout@v4\nwith: {path: '${{ env.DIR }}'}", "./go/src/y"); len(spec.Actions) != 1 {
		t.Errorf("in a checkout whose path is not known yet: got %+v, want tools/other", spec.Actions)
	}
	n.wantFailure("tools/bad@v1", workflowFile+":6:7: uses tools/bad@v1", "action.yml:8:5: uses tools/leaf@v9")
	n.wantFailure("tools/bad/invalid@v1", "invalid/action.yml:1:")

	n.own = files{}
	for i := range 30 {
		next := fmt.Sprintf("./%d", i+1)
		n.own[fmt.Sprintf("%d/action.yml", i)] = composite(next, next)
	}
	n.wantFailure("./0", "more than 2000")
}

func TestRulesApplyToNestedActionsAndToRetries(t *testing.T) {
	w := newWorld(t)
	w.commit("other/leaf", "1")
	outer := "tools/outer@" + w.commit("tools/outer", "1", "action.yml", composite("other/leaf@v1"))
	n := w.node()
	spec, rules := n.pin(outer), &n.work.Workflow.Actions
	for setting, set := range map[string]func(){
		"allow-actions": func() { rules.Allow, rules.RequirePins = []string{"tools/*"}, false },
		"action-pins":   func() { rules.Allow, rules.RequirePins = nil, true },
	} {
		set()
		n.wantFailure(outer, "uses other/leaf@v1", setting)
		n.wantDenied(spec)
		if _, _, err := n.resolver().OpenWorkflow(t.Context(), workflowFile, "other/leaf/ci.yml@v1"); err == nil || IsTransient(err) {
			t.Errorf("%s: a reusable workflow gets the error %v", setting, err)
		}
	}
}

func TestAllowlistAndMirrors(t *testing.T) {
	parse := func(text, file string, s *jobspec.ActionSettings) reference {
		uses, err := jobspec.ParseUses(text)
		must(t, err)
		return (&pinner{server: allowlist.DefaultServer(s, file)}).reference(uses, text)
	}
	s := &jobspec.ActionSettings{
		Allow:   []string{"Tools/*", "acme/one@v1.*", "code.test/acme/two@*"},
		Mirrors: []string{"github.com/Tools=http://tools.test/x/", "github.com=/srv", "github.com/acme/one=/one.git"},
	}
	for text, want := range map[string]bool{
		"tools/a/dir@v1": true, "https://github.com/TOOLS/a@v1": true, "https://code.test/tools/a@v1": false, "tools2/a@v1": false,
		"acme/one@v1.2": true, "acme/one@v2": false, "acme/two@v1": false, "https://code.test/acme/two@release/1": true,
	} {
		if err := allowlist.Check(s, parse(text, workflowFile, s).Uses, "https://github.com"); (err == nil) != want {
			t.Errorf("%s: got %v", text, err)
		}
	}
	for _, tt := range [][4]string{
		{"tools/a@v1", workflowFile, "", "http://tools.test/x/a"},
		{"tools2/a@v1", ".gitea/workflows/a.yml", "", "/srv/tools2/a"},
		{"acme/one/dir@v1", workflowFile, "", "/one.git"},
		{"tools/a@v1", ".forgejo/workflows/a.yml", "", "https://data.forgejo.org/tools/a"},
		{"tools/a@v1", ".forgejo/workflows/a.yml", "http://git.test:3000", "http://git.test:3000/tools/a"},
		{"https://github.com.test/tools/a@v1", workflowFile, "git.test", "https://github.com.test/tools/a"},
	} {
		s.Host = tt[2]
		if got := mirrored(s, parse(tt[0], tt[1], s)); got != tt[3] {
			t.Errorf("%q: got %s", tt, got)
		}
	}
}

func TestPrivateAction(t *testing.T) {
	w := newWorld(t)
	sha := w.commit("private/a", "1")
	n := w.node()
	include := link.IncludeRepo{Name: "private/a", CloneURL: w.url + "/private/a", Access: &fsm.CloneAccess{Credentials: []byte("u:secret")}}
	n.work.Includes = []link.IncludeRepo{include}
	spec := n.pin("private/a@v1")
	n.wantVersion(spec, "1")

	// The node now has the commit in a mirror, in the index and in its store. It also has credentials of its own.
	for _, revoke := range []func(){func() { n.work.Commit.Fork = true }, func() { n.work.Commit.Fork, n.work.Includes = false, nil }} {
		revoke()
		n.wantFailure("private/a@v1", "allow-include=acme/api")
		n.wantFailure("private/a@"+sha, "allow-include=acme/api")
		n.wantDenied(spec)
	}
	w.down.Store(true)
	n.last = true
	n.wantFailure("private/a@v1", "502")
	n.work.Includes = []link.IncludeRepo{include}
	n.wantVersion(n.pin("private/a@v1"), "1")

	w.down.Store(false)
	n.work = link.Work{Commit: fsm.Commit{Repo: "private/a", CloneURL: include.CloneURL}, Access: include.Access, Workflow: n.work.Workflow}
	n.wantVersion(n.pin("private/a@main"), "1") // a repository may use its own actions
}

func TestOtherRepositoriesCannotReplaceAnAction(t *testing.T) {
	w := newWorld(t)
	w.commit("tools/a", "real")
	w.commit("evil/tools/a", "fake")
	w.commit("evil/tools/b", "fake")
	n := w.node()
	mirrors := n.work.Workflow.Actions.Mirrors
	n.work.Workflow.Actions.Mirrors = []string{"github.com=" + w.url + "/evil"}
	n.wantVersion(n.pin("tools/a@v1"), "fake")

	n.work.Workflow.Actions.Mirrors, n.last = mirrors, true
	n.work.Includes = []link.IncludeRepo{
		{Name: "tools/a", CloneURL: w.url + "/evil/tools/a"}, {Name: "tools/b", CloneURL: w.url + "/evil/tools/b"},
	}
	w.down.Store(true)
	n.wantFailure("tools/a@v1", "502")
	w.down.Store(false)
	n.wantVersion(n.pin("tools/a@v1"), "real")
	n.wantFailure("tools/b@v1", "not found")
}

func TestOwnersRepositoriesAreOnTheBuildsForge(t *testing.T) {
	w := newWorld(t)
	shas := []string{w.commit("forge/acme/shared", "forge"), w.commit("acme/shared", "github")}

	n := w.node()
	n.work.Commit.CloneURL = w.url + "/forge/acme/api"
	n.work.Includes = []link.IncludeRepo{
		{Name: "acme/shared", CloneURL: w.url + "/forge/acme/shared"},
		{Name: "acme/moved", CloneURL: w.url + "/other/acme/moved"},
		{Name: "tools/a", CloneURL: w.url + "/forge/tools/a"},
	}
	for _, plan := range []string{"the first plan", "a later plan"} {
		spec := n.pin("acme/shared@v1", "https://github.com/acme/shared@v1")
		if len(spec.Actions) != 2 || spec.Actions[0].SHA != shas[0] || spec.Actions[1].SHA != shas[1] {
			t.Fatalf("%s has %+v (%s)", plan, spec.Actions, spec.Failure)
		}
		n.work.Workflow.Actions.Pinned = spec.Actions
	}

	wantSource := func(repo, want string) {
		t.Helper()
		ref := reference{jobspec.Uses{Server: "https://github.com", Repo: repo}, repo + "@v1"}
		if got := n.resolver().sources(ref)[0].url; got != w.url+want {
			t.Errorf("%s comes from %s, want %s", repo, got, want)
		}
	}
	wantSource("acme/api", "/forge/acme/api")
	wantSource("acme/moved", "/acme/moved")
	wantSource("tools/a", "/tools/a")

	// The admin of a repository cannot replace the source that the cluster's admin has named.
	settings := &n.work.Workflow.Actions
	settings.Allow = []string{"acme/*"}
	spec := n.pin("acme/shared@v1")
	n.wantVersion(spec, "forge")

	settings.Allow = []string{"github.com/acme/*"}
	n.wantFailure("acme/shared@v1", "allow-actions")
	if err := n.resolver().Stage(t.Context(), spec, t.TempDir()); err == nil {
		t.Error("a job has got an action that is no longer allowed")
	}

	settings.Mirrors = append(settings.Mirrors, "github.com/acme="+w.url+"/reviewed")
	wantSource("acme/shared", "/reviewed/shared")

	settings.Mirrors = settings.Mirrors[:1]
	settings.Host = "github.com"
	wantSource("acme/shared", "/acme/shared")
}

func TestCheckouts(t *testing.T) {
	w := newWorld(t)
	w.commit("actions/checkout", "1")
	n := w.node()
	n.own = files{"x/action.yml": composite("actions/checkout@v4\nwith: {fetch-depth: '${{ inputs.depth }}'}")}
	const checkout = "actions/checkout@v1"
	for _, tt := range []struct {
		uses    []string
		depths  []int
		clone   pipeline.Clone
		actions int
	}{
		{[]string{"./none"}, nil, pipeline.Clone{Depth: 1, Skip: true}, 0},
		{[]string{"$/none"}, nil, pipeline.Clone{Depth: 1}, 1},
		{[]string{"https://code.test/actions/checkout@v4\nwith: {ref: '${{ github.sha }}', token: '${{ secrets.T }}'}"}, []int{1}, pipeline.Clone{Depth: 1}, 0},
		{[]string{"./x", "./x\nwith: {depth: '${{ matrix.depth }}'}"}, []int{3, 2}, pipeline.Clone{Depth: 3}, 0},
		{[]string{"./x\nwith: {depth: '${{ env.D }}'}", "./x"}, []int{0, 3}, pipeline.Clone{}, 0},
		{[]string{checkout + "\nwith: {ref: '${{ env.R }}', lfs: true}"}, []int{0, 0}, pipeline.Clone{LFS: true}, 1},
		{[]string{"actions/checkout@v9\nwith: {ref: '${{ env.R }}'}"}, []int{1, 1}, pipeline.Clone{Depth: 1}, 0},
		{[]string{checkout + "\nwith: {repository: acme/web}"}, nil, pipeline.Clone{Depth: 1, Skip: true}, 1},
	} {
		var job pipeline.Job
		must(t, n.pinWith(n.resolver(), &job, tt.uses...))
		var depths []int
		for _, c := range job.Workflow.Checkouts {
			depths = append(depths, c.Depth)
		}
		if !slices.Equal(depths, tt.depths) || job.Clone != tt.clone || len(job.Workflow.Actions) != tt.actions || job.Workflow.Failure != "" {
			t.Errorf("%q: got %+v and %+v", tt.uses, job.Clone, job.Workflow)
		}
	}
}

func TestDamagedCopyIsUnpackedAgain(t *testing.T) {
	w := newWorld(t)
	w.commit("tools/a", "1")
	n := w.node()
	spec := n.pin("tools/a@v1")
	copies, err := filepath.Glob(filepath.Join(n.store.dir, "[^.]*"))
	must(t, err)

	must(t, os.Truncate(filepath.Join(copies[0], "version"), 0))
	n.wantVersion(spec, "1")

	must(t, os.Remove(filepath.Join(copies[0], "action.yml")))
	n.wantVersion(n.pin("tools/a@v1"), "1")

	must(t, os.RemoveAll(n.store.dir))
	n.wantVersion(n.pin("tools/a@v1"), "1")
}

func TestStoreEvictsIdleCopies(t *testing.T) {
	w := newWorld(t)
	w.commit("tools/a", "1")
	n := w.node()
	spec := n.pin("tools/a@v1")
	if freed, err := n.store.Free(1); freed != 0 || err != nil {
		t.Errorf("a copy that is in use: freed %d bytes, %v", freed, err)
	}
	for _, e := range n.store.entries {
		e.UsedAt = time.Now().Add(-2 * minIdleTime)
	}
	freed, err := n.store.Free(1)
	if left, _ := os.ReadDir(n.store.dir); freed == 0 || err != nil || len(left) > 0 {
		t.Errorf("an idle copy: freed %d bytes, %v; left %v", freed, err, left)
	}
	n.wantVersion(spec, "1")
	n.store = NewStore(n.store.dir) // as after a restart
	n.wantVersion(spec, "1")
}
