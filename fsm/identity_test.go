package fsm

import (
	"bytes"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

var usesToken = pipeline.Job{Name: "deploy", Credentials: &credential.Spec{AnyAudience: true}}

func newIssuerEnv(t testing.TB) trustEnv {
	env := newGrantEnv(t)
	env.configure("", settingIssuer, "https://ci.example.com", "")
	env.configure("", BuildForksSetting, "true", "")
	return env
}

func TestClaimsAreConfirmed(t *testing.T) {
	byRequest := func(add *AddBuild) { add.Commit.Unverified, add.By = true, "bob" }
	upload := func(add *AddBuild) { add.Commit.Bundle, add.Commit.CloneURL = strings.Repeat("ab", 32), "" }
	const main = "repo:acme/api:ref:refs/heads/main refs/heads/main branch a "
	for name, c := range map[string]struct {
		add          Command
		verification *RefVerification
		want         string // subject, ref, its type, SHA, event and level; or the reason why there is no identity
	}{
		"push":   {request(EventPush, mainRef, nil), atHead, main + "push protected"},
		"branch": {request(EventPush, topicRef, nil), atHead, "repo:acme/api:ref:refs/heads/topic refs/heads/topic branch a push repository"},
		"tag":    {request(EventTag, "refs/tags/v1", nil), atHead, "repo:acme/api:ref:refs/tags/v1 refs/tags/v1 tag a tag repository"},
		"pull request": {request(EventPullRequest, ownPullRef, nil), atHead,
			"repo:acme/api:pull_request refs/pull/7/head a pull_request repository"},
		"its ref lags":           {request(EventPullRequest, ownPullRef, nil), onBranchOnly, "repo:acme/api:pull_request a pull_request repository"},
		"old commit as a push":   {request(EventPush, mainRef, byRequest), behindHead, main + "manual protected"},
		"upload that names main": {request(EventManual, mainRef, upload), nil, "repo:acme/api:upload manual repository"},

		"another commit as main":   {request(EventPush, mainRef, byRequest), notOnRef, "is not on refs/heads/main"},
		"main as a tag":            {request(EventTag, mainRef, byRequest), atHead, "claims the event tag"},
		"main as a pull request":   {request(EventPullRequest, mainRef, nil), atHead, "claims the event pull_request"},
		"invented pull request":    {request(EventPullRequest, ownPullRef, byRequest), onBranchOnly, "is not both on"},
		"the remote is down":       {request(EventPush, mainRef, nil), &RefVerification{Result: RemoteFailed}, "did not respond"},
		"pull request on no ref":   {request(EventPullRequest, ownPullRef, nil), notOnRef, forkRule},
		"fork":                     {request(EventPullRequest, ownPullRef, func(add *AddBuild) { add.Commit.Fork = true }), atHead, forkRule},
		"repository of a webhook":  {request(EventPush, mainRef, func(add *AddBuild) { add.Commit.Repo = "acme/new" }), atHead, "no admin has added"},
		"upload to a new location": {request(EventManual, mainRef, func(add *AddBuild) { upload(add); add.Commit.Repo = "acme/new" }), nil, "no admin has added"},
	} {
		t.Run(name, func(t *testing.T) {
			env := newIssuerEnv(t)
			g := env.JobGrant(env.plan(c.add, c.verification, usesToken))
			if id := g.Identity; id != nil {
				got := strings.Join(strings.Fields(strings.Join([]string{id.Subject, id.Ref, id.RefType, id.SHA, id.Event, id.Trust}, " ")), " ")
				if got != c.want {
					t.Errorf("got the claims %q, want %q", got, c.want)
				}
			} else if !strings.Contains(g.NoIdentity, c.want) || len(g.Withheld) == 0 {
				t.Errorf("got no identity because %q, want %q", g.NoIdentity, c.want)
			}
		})
	}
}

func TestClaimsOfADeployment(t *testing.T) {
	env := newIssuerEnv(t)
	env.must(setProduction(nil))
	job := usesToken
	job.Environment = "production"
	b, j := env.plan(request(EventPush, mainRef, nil), atHead, job)
	env.start(j.ID)
	want := &credential.Claims{
		Subject: "repo:acme/api:environment:production", Repository: "acme/api", RepositoryID: "1", RepositoryOwner: "acme",
		Ref: mainRef, RefType: "branch", SHA: "a", Event: "push", Environment: "production", Trust: "protected",
		Job: "deploy", JobID: "1.1", Build: "1", Attempt: "1",
		RefProtected: "true", Actor: ByCluster, Runner: "self-hosted",
		JobWorkflowRef: "acme/api/narwhal.yml@refs/heads/main", JobWorkflowSHA: "a",
	}
	if got := env.JobGrant(env.first(b.ID)).Identity; !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}

	upload := request(EventManual, mainRef, func(add *AddBuild) { add.Commit.Bundle, add.Commit.CloneURL = "b", "" })
	if got := env.JobGrant(env.plan(upload, nil, job)).Identity; got.Environment != "" || got.Subject != "repo:acme/api:upload" {
		t.Errorf("an upload has the claims %+v", got)
	}
	env.must(setProduction(env.restriction("main")))
	if g := env.JobGrant(env.plan(request(EventPush, topicRef, nil), atHead, job)); g.Identity != nil {
		t.Errorf("a job that its environment refuses has the claims %+v", g.Identity)
	}
}

func TestActorIsAuthenticated(t *testing.T) {
	for want, change := range map[string]func(*AddBuild){
		ByCluster: func(add *AddBuild) { add.Commit.Pusher, add.Commit.Author = "alice", "alice" },
		"bob":     func(add *AddBuild) { add.Commit.Pusher, add.Commit.Unverified, add.By = "alice", true, "bob" },
	} {
		env := newIssuerEnv(t)
		got := env.JobGrant(env.plan(request(EventPush, topicRef, change), atHead, usesToken)).Identity
		if got.Actor != want || got.RefProtected != "false" {
			t.Errorf("got the claims %+v, want the actor %s on an unprotected ref", got, want)
		}
	}
}

func TestClaimsOfAWorkflow(t *testing.T) {
	const file, shared = ".github/workflows/ci.yml", ".github/workflows/shared.yml"
	const own = "acme/api/" + file + "@refs/heads/main a"
	push, pull := request(EventPush, mainRef, nil), request(EventPullRequest, ownPullRef, nil)
	upload := request(EventManual, mainRef, func(add *AddBuild) { add.Commit.Bundle, add.Commit.CloneURL = "b", "" })

	for name, c := range map[string]struct {
		add          Command
		verification *RefVerification
		called       *jobspec.Source
		want         string // the run, the workflow and the job's workflow
	}{
		"own steps":  {push, atHead, nil, "1001 7 1 " + own + " " + own},
		"local call": {push, atHead, &jobspec.Source{Path: shared}, "1001 7 1 " + own + " acme/api/" + shared + "@refs/heads/main a"},
		"the same path on another server": {
			push, atHead, &jobspec.Source{Host: "git.test", Repo: "acme/api", Path: shared, Ref: mainRef, SHA: "c"},
			"1001 7 1 " + own + " git.test/acme/api/" + shared + "@refs/heads/main c",
		},
		"unresolved call":      {push, atHead, &jobspec.Source{Repo: "acme/api", Path: shared, Ref: mainRef}, "1001 7 1 " + own},
		"unknown call":         {push, atHead, &jobspec.Source{}, "1001 7 1 " + own},
		"unconfirmed ref":      {pull, onBranchOnly, nil, "1001 7 1"},
		"upload that has main": {upload, nil, nil, ""},
	} {
		job := usesToken
		job.Workflow = &jobspec.Spec{File: file, Key: "deploy", RunsIf: jobspec.Succeeded, RunID: 1001, RunNumber: 7}
		if c.called != nil {
			job.Workflow.Key = "call/deploy"
			job.Workflow.Calls = []jobspec.Call{{RunsIf: jobspec.Succeeded}}
			job.Workflow.Called = *c.called
		}

		env := newIssuerEnv(t)
		env.configure("acme/api", settingWorkflows, "true", "")
		id := env.JobGrant(env.plan(c.add, c.verification, job)).Identity
		values := []string{id.RunID, id.RunNumber, id.RunAttempt, id.WorkflowRef, id.WorkflowSHA, id.JobWorkflowRef, id.JobWorkflowSHA}
		if got := strings.Join(slices.DeleteFunc(values, func(v string) bool { return v == "" }), " "); got != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, c.want)
		}
	}
}

func TestOnlyJobsThatAskHaveAnIdentity(t *testing.T) {
	env := newIssuerEnv(t)
	if g := env.JobGrant(env.plan(request(EventPush, mainRef, nil), atHead, pipeline.Job{Name: "test"})); g.Identity != nil {
		t.Errorf("got the claims %+v", g.Identity)
	}
	env = newGrantEnv(t)
	if g := env.JobGrant(env.plan(request(EventPush, mainRef, nil), atHead, usesToken)); !strings.Contains(g.NoIdentity, settingIssuer) {
		t.Errorf("without an issuer, got %+v", g)
	}
}

// A shell could take the token, or change what the job with the token restores.
func TestProtectedIdentityNeedsAnAdminForShells(t *testing.T) {
	for ref, want := range map[string]bool{mainRef: true, topicRef: false} {
		for _, job := range []pipeline.Job{usesToken, {Name: "test"}} {
			env := newIssuerEnv(t)
			if got := env.ShellRestriction(env.plan(request(EventPush, ref, nil), atHead, job)); (got != "") != want {
				t.Errorf("%s on %s: the restriction is %q", job.Name, ref, got)
			}
		}
	}
}

func TestVaultSecrets(t *testing.T) {
	own := &credential.Spec{Vault: map[string]string{"KEY": "kv/own#key"}}
	for name, c := range map[string]struct {
		job     pipeline.Job
		vault   map[string]string
		secrets []string
	}{
		"the job's replaces a stored one": {pipeline.Job{Secrets: []string{"KEY"}, Credentials: own}, own.Vault, nil},
		"a stored one replaces the setting's": {pipeline.Job{Secrets: []string{"KEY", "NPM"}},
			map[string]string{"NPM": "kv/api#npm"}, []string{"KEY"}},
		"a workflow ignores case": {pipeline.Job{Workflow: &jobspec.Spec{RunsIf: jobspec.Succeeded, Secrets: []string{"KEY", "DB"}}},
			map[string]string{"DB": "kv/all#db"}, []string{"KEY"}},
	} {
		t.Run(name, func(t *testing.T) {
			env := newIssuerEnv(t)
			env.setKeyOf("acme/api", nil)
			env.configure("", settingVaultSecrets, "NPM=kv/all#npm\ndb=kv/all#db", "")
			env.configure("acme/api", settingVaultSecrets, "KEY=kv/api#key\nNPM=kv/api#npm", "")
			c.job.Name = "deploy"
			g := env.JobGrant(env.plan(request(EventPush, mainRef, nil), atHead, c.job))
			if !maps.Equal(g.Vault, c.vault) || !slices.Equal(slices.Sorted(maps.Keys(g.Secrets)), c.secrets) || g.Identity == nil {
				t.Errorf("got %v in Vault and the secrets %q", g.Vault, g.Secrets)
			}
			if g := env.JobGrant(env.plan(request(EventPullRequest, ownPullRef, nil), notOnRef, c.job)); len(g.Vault) > 0 {
				t.Errorf("a fork reads %v", g.Vault)
			}
		})
	}
}

// A role that is bound to main would refuse the login of a branch's job, whose step for main is skipped.
func TestSkippedStepNeedsNoSecret(t *testing.T) {
	env := newIssuerEnv(t)
	env.configure("", settingVaultSecrets, "NPM=kv/all#npm", "")
	job := pipeline.Job{Name: "test", Steps: []pipeline.Step{
		{Name: "test", Secrets: []string{"NEEDED"}},
		{Name: "publish", Secrets: []string{"NEEDED", "NPM", "UNSET"}, Skip: "the branch is not main"},
	}}
	g := env.JobGrant(env.plan(request(EventPush, topicRef, nil), atHead, job))
	if len(g.Vault) > 0 || !slices.Equal(g.UnusedSecrets, []string{"NPM", "UNSET"}) {
		t.Errorf("the job reads %v from Vault, and runs without %q", g.Vault, g.UnusedSecrets)
	}
}

func TestIssuerKeys(t *testing.T) {
	env := newIssuerEnv(t)
	key := func(id string) IssuerKey { return IssuerKey{ID: id, Sealed: []byte(id)} }
	sealed := func(s *State) (all []string) {
		for v := range s.SealedValues() {
			all = append(all, v.Name+"="+string(v.Sealed))
		}
		return all
	}
	env.must(Command{SetIssuerKeys: &SetIssuerKeys{Keys: []IssuerKey{key("a"), key("b")}}})
	env.must(Command{SetIssuerKeys: &SetIssuerKeys{Keys: []IssuerKey{key("x"), key("y")}}}) // of a former leader

	// The rotation was prepared before the cluster's own keys changed.
	rotate := Command{SetIssuerKeys: &SetIssuerKeys{Was: "a", Keys: []IssuerKey{{ID: "b"}, key("c"), {ID: "a", RetiredAt: env.Now()}}}}
	before := env.State
	env.must(Command{Reseal: &Reseal{Kind: sealedInIssuer, Name: "b", Was: []byte("b"), Sealed: []byte("new")}})
	if env.SameSealedValues(before) || !slices.Equal(sealed(before), []string{"a=a", "b=b"}) {
		t.Errorf("re-encryption has changed the earlier state to %q, or is not noticed", sealed(before))
	}
	env.must(rotate)
	env.must(rotate)

	var snapshot bytes.Buffer
	if _, err := env.WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	restored, err := Restore(&snapshot)
	if err != nil {
		t.Fatal(err)
	}
	if got := sealed(restored); !slices.Equal(got, []string{"b=new", "c=c"}) || len(restored.IssuerKeys()) != 3 {
		t.Errorf("the private keys are %q of %d", got, len(restored.IssuerKeys()))
	}
}
