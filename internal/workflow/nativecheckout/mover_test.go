package nativecheckout

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

func (j *job) removeGit() {
	j.Git = func(context.Context, string, []string, ...string) (string, error) { return "", exec.ErrNotFound }
}

// editStaged changes the list of staged checkouts.
func (j *job) editStaged(change func(*Staged)) {
	list, err := readList(j.Job.Checkout)
	must(j, err)
	for i := range list {
		change(&list[i])
	}
	must(j, WriteList(j.Job.Checkout, list))
}

func TestCheckoutWithoutGit(t *testing.T) {
	j := newJob(t)
	j.removeGit()
	j.setEvent("pull")
	j.stage("", "ref=topic clean=false", "sparse-checkout=b")

	j.sh(j.workspace, "touch before")
	j.run("")
	j.want("ls; git diff-index HEAD; git log --format=%s pull/7/merge", "a b four three merge-7")

	j.sh(j.workspace, "touch untracked")
	j.run("ref=topic clean=false")
	j.want("ls untracked; git rev-parse --abbrev-ref HEAD @{upstream}", "untracked topic origin/topic")

	j.run("sparse-checkout=b")
	j.want("ls", "a b four three")

	if _, _, err := j.try("path=../x"); err == nil {
		t.Error("a path outside the workspace is accepted")
	}
}

// The workspace of narwhal.yml has a checkout of the node, and restored caches.
func TestCheckoutOverTheWorkspaceOfAPipeline(t *testing.T) {
	for inputs, want := range map[string]string{"ref=topic": "a b cache four ?? cache", "ref=topic clean=true": "a b four"} {
		j := newJob(t)
		j.Restored = true
		j.stage(inputs, "ref=topic")
		j.sh(j.workspace, "git clone -q --shared $REMOTE .; touch cache")

		j.run(inputs)
		j.want("ls; git status --short", want)
		j.run("ref=topic")
		j.want("ls", "a b four")
	}
}

func TestTokenIsRenewedAndRemoved(t *testing.T) {
	const header = "git config --get-all http.$SERVER/.extraheader || echo none"
	for _, version := range []string{"v4", "v7"} {
		j := newJob(t)
		j.uses = "actions/checkout@" + version
		j.stage("", "")

		j.run("")
		must(t, j.ReplaceTokens(strings.NewReplacer(Login(token), "renewed")))
		j.want(header, "AUTHORIZATION: basic renewed")
		if !slices.Contains(j.masked, Login(token)) {
			t.Errorf("the login is not among the masks %q", j.masked)
		}

		must(t, j.RemoveTokens())
		j.want(header+"; grep -rl renewed . "+j.Job.Temp+" || true", "none")

		j.run("")
		j.Job.Actions = map[string]string{j.uses: "/actions/checkout"}
		if _, handled, err := j.try("repository=fork/api"); handled || err != nil {
			t.Fatalf("another repository: handled %v, error %v", handled, err)
		}
		j.want(header, "none") // the action adds its own
	}
}

// A rollback or an upload must not get the branch's newer commit. A fork must not get an unapproved commit.
func TestRefStaysAtTheCommitOfTheBuild(t *testing.T) {
	t.Run("rollback", func(t *testing.T) {
		j := newJob(t)
		j.stage("ref=main")
		j.editStaged(func(s *Staged) { s.Resolved = "" })
		j.Job.OwnRef.Fixed = true

		j.onRemote(bump)
		j.started = true
		j.run("ref=main")
		j.want("git log -1 --format=%s main", "three")
	})

	for _, inputs := range []string{"", "ref=refs/tags/v3"} {
		t.Run("moved tag "+inputs, func(t *testing.T) {
			j := newJob(t)
			j.uses = "actions/checkout@v7"
			j.setEvent("tag")
			j.onRemote("git tag -fam v3 v3 v2")
			j.stage("fetch-depth=0")
			j.Job.OwnRef.Fixed = true

			j.run(inputs)
			j.want("git log -1 --format=%s; git describe --tags", "three v3")
		})
	}

	t.Run("fork", func(t *testing.T) {
		j := newJob(t)
		j.setEvent("fork")
		j.sh(j.root+"/fork/api", bump)
		j.stage("repository=fork/api ref=topic")

		j.started = true
		j.run("repository=fork/api ref=topic")
		j.want("git log -1 --format=%s topic", "forked")
	})
}

func TestPlanOfAnEarlierReleaseFollowsTheBranch(t *testing.T) {
	j := newJob(t)
	j.stage("")
	j.onRemote(bump)

	j.run("ref=main")
	j.want("ls bumped; git log --format=%s", "bumped bumped")
}

func TestNamedRefNeedsNoToken(t *testing.T) {
	j := newJob(t)
	j.private = true
	j.github = j.github.With("token", expr.Str(""))
	j.stage("ref=topic")

	j.started = true
	j.run("ref=topic")
	j.want("git log --format=%s", "four")

	if _, _, err := j.try("repository=fork/api"); !strings.Contains(fmt.Sprint(err), "GITHUB_TOKEN") {
		t.Errorf("another private repository: got %v", err)
	}
}

// A step can push with credentials of its own, which the checkout does not have.
func TestNamedRefIsNotOlderThanAPushThatTheJobCannotRead(t *testing.T) {
	for _, inputs := range []string{"ref=main", "ref=main path=other", "ref=topic"} {
		j := newJob(t)
		j.private = true
		j.github = j.github.With("token", expr.Str(""))
		j.stage("", inputs, "")
		j.run("")
		j.sh(j.workspace, "commit bumped; git push -q $REMOTE HEAD:main; git push -qf $REMOTE HEAD:topic")

		if _, _, err := j.try(inputs); !strings.Contains(fmt.Sprint(err), "GITHUB_TOKEN") {
			t.Errorf("%s: got the error %v", inputs, err)
		}

		j.run("") // it does not depend on the push
		j.want(subject, "three")
	}
}

// The action refuses the commit of a fork in such a job, unless the step allows it.
func TestOnlyTheActionChecksOutAForkAfterItsRun(t *testing.T) {
	j := newJob(t)
	event, err := expr.ParseJSON([]byte(`{"workflow_run": {"head_repository": {"full_name": "fork/api"}}}`))
	must(t, err)
	j.github = j.github.With("event_name", expr.Str("workflow_run")).With("event", event).With("token", expr.Str(""))
	j.Job.Actions = map[string]string{j.uses: "/actions/checkout"}

	for _, inputs := range []string{"repository=fork/api", "ref=refs/pull/8/head", "ref=" + j.sha("refs/pull/8/head")} {
		if _, handled, err := j.try(inputs); handled || err != nil {
			t.Errorf("%s: handled %v, error %v", inputs, handled, err)
		}
	}
}

func TestStepReportsWhyItWasNotStaged(t *testing.T) {
	j := newJob(t)
	j.removeGit()
	staged := Staged{Checkout: jobspec.Checkout{Depth: 1, LFS: true}, SHA: j.commit.SHA, Error: "no git-lfs"}
	must(t, WriteList(j.Job.Checkout, []Staged{staged}))

	if _, _, err := j.try("lfs=true"); err == nil || !strings.Contains(err.Error(), "no git-lfs") {
		t.Errorf("got %v", err)
	}
}

func TestPlan(t *testing.T) {
	type checkouts = []jobspec.Checkout
	j := newJob(t)
	for _, tt := range []struct {
		event, uses, inputs, unknown string
		want                         Planned
	}{
		{"fork", "", "", "token path", Planned{checkouts{{Depth: 1}}, false}},
		{"fork", "actions/checkout@v1", "", "", Planned{checkouts{{}}, false}},
		{"fork", "", "repository=ACME/api submodules=recursive lfs=true fetch-depth=5", "",
			Planned{checkouts{{Depth: 5, Submodules: true, LFS: true}}, false}},
		{"fork", "", "submodules=true", "token", Planned{checkouts{{Depth: 1, Submodules: true, Flat: true}}, true}},
		{"fork", "", "", "fetch-depth", Planned{checkouts{{}}, false}},
		{"fork", "", "", "ref", Planned{checkouts{{Depth: 1}}, true}},
		{"fork", "", "repository=fork/api ref=topic", "", Planned{checkouts{{Head: true, Depth: 1}}, false}},
		{"fork", "", "repository=fork/api ref=topic fetch-depth=0", "", Planned{checkouts{{Head: true}}, true}},
		{"fork", "", "ref=topic", "", Planned{checkouts{{Depth: 1, Ref: "topic"}}, true}}, // the repository's own branch
		{"fork", "", "repository=fork/api", "", Planned{}},
		{"fork", "", "repository=acme/web ref=SHA", "", Planned{}},
		{"fork", "", "ssh-key=k", "", Planned{}},
		{"fork", "", "github-server-url=https://other.test", "", Planned{}},
		{"pull", "", "ref=topic", "", Planned{checkouts{{Head: true, Depth: 1, Ref: "topic", OwnRef: true}}, false}},
		{"push", "", "", "ref", Planned{checkouts{{Depth: 1}, {Depth: 1, Ref: "main", OwnRef: true}}, true}},
	} {
		j.setEvent(tt.event)
		got := Plan(cmp.Or(tt.uses, j.uses), j.with(tt.inputs), strings.Fields(tt.unknown), j.github)
		if !slices.Equal(got.Stage, tt.want.Stage) || got.MayNeedAction != tt.want.MayNeedAction {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}

func TestVersionOf(t *testing.T) {
	for ref, hasTokenFile := range map[string]bool{
		"v4": false, "v5.1.0": false, "releases/v4": false, "v6-beta": true, "v6.0.0": true, "v10": true, "main": true,
		"11bd71901bbe5b1630ceea73d27597364c9af683": false, // v4.2.2
		"de0fac2e4500dabe0009e67214ff5f5447ce83dd": true,  // v6.0.2
		strings.Repeat("1", 40):                    true,
	} {
		if got := versionOf("actions/checkout@" + ref); got.has(sinceTokenFile) != hasTokenFile {
			t.Errorf("%s: got %v", ref, got)
		}
	}
}

func TestOriginURL(t *testing.T) {
	github := expr.Strings(map[string]string{"repository": "acme/api", "server_url": "https://forge.test"})
	const usual = "https://forge.test/acme/api"
	for cloneURL, want := range map[string]string{
		usual + ".git": usual, "git@forge.test:acme/api.git": usual, "ssh://git@forge.test:2222/acme/api": usual, "": usual,
		"https://forge.test/git/api.git": "https://forge.test/git/api.git", "/srv/api": "/srv/api",
	} {
		if got := originURL(cloneURL, github); got != want {
			t.Errorf("%q: got %q, want %q", cloneURL, got, want)
		}
	}
}

// A shallow fetch fails if its patterns match no ref.
func TestFetchTagsWithoutTags(t *testing.T) {
	j := newJob(t)
	j.uses = "actions/checkout@v7"
	j.onRemote("git tag -d $(git tag)")
	j.stage("fetch-tags=true", "fetch-tags=true")
	j.started = true

	j.run("fetch-tags=true")
	j.want("git log --format=%s; git tag", "three")

	j.onRemote("git tag pushed main~")
	j.run("fetch-tags=true")
	j.want("git log --format=%s -1; git tag", "three pushed")
}
