package fsm

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

const apiURL = "https://forge.test/acme/api.git"

// repoEnv applies commands. After each one it verifies the state and passes it through a snapshot.
type repoEnv struct {
	*State
	t testing.TB
}

func newRepoEnv(t testing.TB, version uint) *repoEnv {
	env := &repoEnv{New(), t}
	env.must(Command{RaiseVersion: &RaiseVersion{Version: version}})
	env.must(Command{UpsertNode: &UpsertNode{Node: Node{
		ID: "n1", Incarnation: 1, Capacity: pipeline.Resources{CPU: 8000, Memory: 8 << 30},
	}}})
	return env
}

func (env *repoEnv) do(c Command) Result {
	env.t.Helper()
	c.At = time.Date(2026, 1, 1, 0, 0, int(env.Index()), 0, time.UTC)
	s, results := Apply(env.State, env.Index()+1, 1, []Command{c})
	var snapshot bytes.Buffer
	_, err := s.WriteTo(&snapshot)
	if err = errors.Join(err, s.Verify()); err == nil {
		env.State, err = Restore(&snapshot)
	}
	if err != nil {
		env.t.Fatal(err)
	}
	return results[0]
}

func (env *repoEnv) must(c Command) Result {
	env.t.Helper()
	return env.want(nil, c)
}

func (env *repoEnv) want(err error, c Command) Result {
	env.t.Helper()
	result := env.do(c)
	if !errors.Is(result.Err, err) {
		env.t.Fatalf("got error %v, want %v", result.Err, err)
	}
	return result
}

func pushOf(repo, cloneURL, sha string, facts RepoFacts) Command {
	c := Commit{
		Repo: repo, CloneURL: cloneURL, SHA: sha, Ref: "refs/heads/develop", Event: EventPush, Forge: "gitea", Facts: facts,
	}
	return Command{AddBuild: &AddBuild{Key: c.Key(), Commit: c}}
}

func settingOf(repo string, v SettingValue) Command {
	return Command{ChangeSettings: &ChangeSettings{Repo: repo, Set: []SettingValue{v}, By: "ann"}}
}

func (env *repoEnv) assignPlan(id BuildID) AttemptRef {
	env.t.Helper()
	env.must(Command{AssignJob: &AssignJob{Job: JobID{Build: id}, N: 1, Node: "n1", Incarnation: 1}})
	j, _ := env.Job(JobID{Build: id})
	return j.Ref(j.Attempts[0])
}

var nightly = pipeline.Schedule{Cron: "@daily", Timezone: "UTC", Branch: "develop", OnDefault: true}

// populate gives acme/api a build with a queued job, a schedule, a cache, a secret, credentials and a token.
func (env *repoEnv) populate() {
	env.t.Helper()
	id := env.must(pushOf("acme/api", apiURL, "a", RepoFacts{ID: "7", DefaultBranch: "develop"})).Build
	plan := &pipeline.Pipeline{Schedules: []pipeline.Schedule{nightly}, Jobs: []pipeline.Job{{
		Name: "test", Resources: pipeline.Resources{CPU: 1, Memory: 1},
	}}}
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.assignPlan(id), Outcome: Outcome{Status: Passed, Plan: plan}}})
	env.must(Command{SaveCache: &SaveCache{Entry: CacheEntry{Repo: "acme/api", Scope: "s", Key: "k", Blob: Blob{Digest: "d"}}}})
	env.must(Command{SetSecret: &SetSecret{Secret: Secret{Repo: "acme/api", Name: "KEY", Sealed: []byte("key")}}})
	env.must(settingOf("acme/api", SettingValue{Name: settingCloneCredentials, Sealed: []byte("login")}))
	env.must(Command{AddGrant: &AddAPIToken{Grant: APIToken{
		Digest: make([]byte, tokenDigestLen), Name: "bot", Role: RoleReader, Repos: []string{"acme/api", "other/*"},
	}}})
}

func TestReposAreMigrated(t *testing.T) {
	env := newRepoEnv(t, 6)
	first := env.must(pushOf("acme/api", "https://old.test/acme/api.git", "a", RepoFacts{})).Build
	env.must(pushOf("acme/api", apiURL, "b", RepoFacts{}))
	env.must(Command{AddBuild: &AddBuild{Key: "k", Commit: Commit{Repo: "local", SHA: "c", Bundle: "b", Event: EventManual}}})
	env.want(ErrVersionTooNew, Command{AddRepo: &AddRepo{Name: "x", CloneURL: apiURL, By: "ann"}})
	if n := len(slices.Collect(env.Repos())); n != 0 {
		t.Fatalf("%d repositories before version 7", n)
	}
	env.must(Command{RaiseVersion: &RaiseVersion{Version: 7}})
	b, _ := env.Build(first)
	if r, ok := env.Repo(b.Commit.Repo); !ok || r.CloneURL != apiURL || r.Forge != "gitea" || !r.CreatedAt.Equal(b.CreatedAt) {
		t.Errorf("got %+v, want the URL of the latest webhook and the time of the first build", r)
	}
	if r, ok := env.Repo("local"); !ok || r.CloneURL != "" {
		t.Errorf("got %+v, want a repository without a URL", r)
	}
}

func TestRenameMovesEverything(t *testing.T) {
	env := newRepoEnv(t, 7)
	env.populate()
	before, _ := env.Repo("acme/api")
	const to, url = "beta/core", "https://forge.test/beta/core.git"
	rename := func(old string, more bool) Command {
		return Command{RenameRepo: &RenameRepo{
			From: "acme/api", To: to, CloneURL: url, More: more, By: ByWebhook,
			Resealed: []ResealedValue{{Replaces: ResealKey([]byte(old), to), Sealed: []byte("new " + old)}},
		}}
	}
	env.want(ErrRepoChanged, rename("key", false))
	env.must(rename("login", true))
	env.must(rename("key", false))

	r, _ := env.Repo(to)
	secret, _ := env.Secret(to, "KEY")
	token, _ := env.APITokenByName("bot")
	schedules := slices.Collect(env.Schedules())
	_, hasCache := env.Cache(to, []string{"s"}, "k", nil)
	_, oldSecret := env.Secret("acme/api", "KEY")
	for name, ok := range map[string]bool{
		"record":      r.ID == before.ID && r.CloneURL == url && r.Resealed == nil,
		"secret":      string(secret.Sealed) == "new key" && !oldSecret,
		"credentials": string(env.CloneAccess(to, url).Credentials) == "new login",
		"token":       slices.Equal(token.Repos, []string{to, "other/*"}),
		"schedule":    len(schedules) == 1 && schedules[0].Commit.Repo == to && schedules[0].Commit.CloneURL == url,
		"cache":       hasCache,
		"heads":       len(slices.Collect(env.Heads(to))) == 1,
		"queued job":  slices.Collect(env.Queued())[0].Repo == to,
	} {
		if !ok {
			t.Errorf("the %s did not move", name)
		}
	}
	for _, name := range []string{to, "acme/api"} {
		if !env.must(pushOf(name, apiURL, "a", RepoFacts{ID: "7"})).Known {
			t.Errorf("a redelivery for %s was built again", name)
		}
	}
	reused, _ := env.Build(env.must(pushOf("acme/api", apiURL, "a", RepoFacts{ID: "8"})).Build)
	if r, _ := env.Repo(reused.Commit.Repo); r.ID == before.ID {
		t.Error("another repository with the former name got the renamed repository's identity")
	}
	env.want(ErrRepoExists, Command{RenameRepo: &RenameRepo{From: "acme/api", To: "Beta/Core"}})
}

func TestRemovedRepoLeavesNothing(t *testing.T) {
	env := newRepoEnv(t, 7)
	env.populate()
	other := env.must(pushOf("acme/api2", "https://forge.test/acme/api2.git", "a", RepoFacts{})).Build
	before, _ := env.Repo("acme/api")
	remove := Command{RemoveRepo: &RemoveRepo{Name: "acme/api", By: "ann"}}
	running := env.assignPlan(env.must(pushOf("acme/api", apiURL, "b", RepoFacts{})).Build)
	env.want(ErrRepoBusy, remove)
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: running, Outcome: Outcome{Status: Failed}}})
	env.must(remove)
	env.want(ErrUnknownRepo, remove)

	left := env.ScheduleCount() + len(slices.Collect(env.Caches())) + len(slices.Collect(env.Secrets())) +
		len(slices.Collect(env.Settings())) + len(slices.Collect(env.Heads("acme/api")))
	if _, ok := env.Build(other); left != 0 || !ok || env.BuildCount() != 1 {
		t.Errorf("%d values and %d builds remain, want only the other repository's build", left, env.BuildCount())
	}
	env.must(pushOf("acme/api", apiURL, "a", RepoFacts{}))
	if slices.ContainsFunc(slices.Collect(env.Repos()), func(r *Repo) bool { return r.ID == before.ID }) {
		t.Error("the new repository has the ID of the removed one")
	}
}

func TestAddedRepoKeepsItsURL(t *testing.T) {
	env := newRepoEnv(t, 7)
	const url = "ssh://git@forge.test/acme/api.git"
	add := Command{AddRepo: &AddRepo{Name: "acme/api", CloneURL: url, DefaultBranch: "trunk", By: "ann"}}
	env.must(add)
	env.want(ErrRepoExists, add)
	b, _ := env.Build(env.must(pushOf("acme/api", "https://evil.test/acme/api.git", "a", RepoFacts{ID: "1", DefaultBranch: "x"})).Build)
	if r, _ := env.Repo("acme/api"); b.Commit.CloneURL != url || r.CloneURL != url || r.ForgeID != "" || r.DefaultBranch != "trunk" {
		t.Errorf("the build has the URL %s and the repository is %+v, want nothing from the other host", b.Commit.CloneURL, r)
	}
}

func TestCredentialsStayWithTheirServer(t *testing.T) {
	env := newRepoEnv(t, 7)
	env.populate()
	const elsewhere = "https://other.test/acme/api.git"
	env.must(pushOf("acme/api", elsewhere, "b", RepoFacts{}))
	for url, want := range map[string]bool{
		apiURL: true, elsewhere: false, "http://forge.test/acme/api.git": false, "https://forge.test:8443/acme/api.git": false,
	} {
		if got := env.CloneAccess("acme/api", url) != nil; got != want {
			t.Errorf("%s gets the credentials: %v, want %v", url, got, want)
		}
	}
	env.must(Command{ChangeRepo: &ChangeRepo{Name: "acme/api", CloneURL: elsewhere, By: "ann"}})
	if env.CloneAccess("acme/api", elsewhere) != nil {
		t.Error("the credentials followed the repository to another server")
	}
}

func TestForgeIDCannotBeClaimed(t *testing.T) {
	env := newRepoEnv(t, 7)
	env.populate()
	env.must(pushOf("evil/api", "https://forge.test/evil/api.git", "a", RepoFacts{ID: "7"}))
	if r, _ := env.Repo("evil/api"); r.ForgeID != "" {
		t.Errorf("the second repository has the ID %s", r.ForgeID)
	}
}

func TestDisabledRepoStartsNothing(t *testing.T) {
	env := newRepoEnv(t, 7)
	env.populate()
	env.must(settingOf("acme/api", SettingValue{Name: settingEnabled, Value: "false"}))
	env.want(ErrRepoDisabled, pushOf("acme/api", apiURL, "b", RepoFacts{}))
	fire := Command{FireSchedule: &FireSchedule{Repo: "acme/api", Branch: "develop", Spec: nightly, Due: env.Now().Add(time.Hour)}}
	env.must(fire)
	env.must(settingOf("acme/api", SettingValue{Name: settingEnabled, Value: "true"}))
	if env.must(fire); env.BuildCount() != 1 {
		t.Errorf("%d builds, want the schedule's time to be skipped", env.BuildCount())
	}
	env.must(pushOf("acme/api", apiURL, "b", RepoFacts{}))
}

func TestDefaultBranchDecidesCachesAndSchedules(t *testing.T) {
	env := newRepoEnv(t, 7)
	env.populate()
	topic := Commit{Repo: "acme/api", Ref: "refs/heads/topic"}
	if scopes := env.CacheScopes(topic); scopes[1] != "refs/heads/develop" || env.ScheduleCount() != 1 {
		t.Errorf("scopes %v and %d schedules, want those of develop", scopes, env.ScheduleCount())
	}
	env.must(settingOf("acme/api", SettingValue{Name: settingDefaultBranch, Value: "stable"}))
	if scopes := env.CacheScopes(topic); scopes[1] != "refs/heads/stable" || env.ScheduleCount() != 0 {
		t.Errorf("scopes %v and %d schedules, want those of stable", scopes, env.ScheduleCount())
	}
}

func TestSSHRepoGetsStatusesAtForgeWithPort(t *testing.T) {
	env := newRepoEnv(t, 7)
	forge := ForgeTargetName("forge.test:3000")
	env.must(Command{SetListener: &SetNotificationTarget{Listener: NotificationTarget{
		Name: forge, Kind: KindGitea, URL: "https://forge.test:3000/api/v1", Sealed: []byte("token"),
	}}})
	c := Commit{Repo: "acme/api", CloneURL: "ssh://git@forge.test:2222/acme/api.git", SHA: "a", Event: EventManual}
	env.must(Command{AddBuild: &AddBuild{Key: "k", Commit: c}})
	if n := len(slices.Collect(env.Notifications(forge))); n != 1 {
		t.Errorf("%d notifications, want 1", n)
	}
}

func TestBuildDoesNotChooseServerForCredentials(t *testing.T) {
	env := newRepoEnv(t, 7)
	env.must(settingOf("acme/api", SettingValue{Name: settingCloneCredentials, Sealed: []byte("login")}))
	env.must(pushOf("acme/api", apiURL, "a", RepoFacts{}))
	if env.CloneAccess("acme/api", apiURL) != nil {
		t.Error("the URL of the first build gets the credentials")
	}
	env.must(Command{AddRepo: &AddRepo{Name: "acme/api", CloneURL: apiURL, By: "ann"}})
	if env.CloneAccess("acme/api", apiURL) != nil {
		t.Error("a URL that was set later gets the credentials")
	}
}

func TestMissedPushDoesNotRecreateRepo(t *testing.T) {
	env := newRepoEnv(t, 7)
	missed := func(sha string) Command {
		c := pushOf("acme/api", apiURL, sha, RepoFacts{})
		c.AddBuild.Missed = true
		return c
	}
	const newURL = "https://forge.test/acme/core.git"
	env.must(Command{AddRepo: &AddRepo{Name: "acme/api", CloneURL: apiURL, By: "ann"}})
	env.must(Command{RenameRepo: &RenameRepo{From: "acme/api", To: "acme/core", CloneURL: newURL, By: ByWebhook}})
	if b, _ := env.Build(env.must(missed("a")).Build); b.Commit.Repo != "acme/core" || b.Commit.CloneURL != newURL {
		t.Errorf("the build is of %s at %s, want the new name and URL", b.Commit.Repo, b.Commit.CloneURL)
	}
	env.must(Command{AddRepo: &AddRepo{Name: "acme/api", CloneURL: "https://other.test/api.git", By: "ann"}})
	env.want(ErrUnknownRepo, missed("b"))
	env.must(Command{RemoveRepo: &RemoveRepo{Name: "acme/api", By: "ann"}})
	env.want(ErrUnknownRepo, missed("c"))
	if _, ok := env.Repo("acme/api"); ok {
		t.Error("the removed repository exists again")
	}
}

func TestAnotherSpellingCreatesNoRepo(t *testing.T) {
	const url = "https://git.test/acme/api.git"
	env := newRepoEnv(t, stateversion.Outcomes)
	env.must(pushOf("acme/api", url, "a", RepoFacts{}))
	env.must(pushOf("acme/web", "https://git.test/acme/web.git", "a", RepoFacts{}))
	for _, name := range []string{"acme/API", "Acme/api", "acme/api.git", "acme/Api.GIT"} {
		for _, c := range []Commit{
			{CloneURL: url, Unverified: true},
			{Bundle: "digest", Holders: []NodeID{"n1"}},
			{CloneURL: "https://other.test/acme/api.git", Forge: "gitea"},
		} {
			c.Repo, c.SHA, c.Ref, c.Event = name, "b", "refs/heads/main", EventPush
			env.want(ErrInvalid, Command{AddBuild: &AddBuild{Key: c.Key(), Commit: c}})
		}
		env.want(ErrRepoExists, Command{AddRepo: &AddRepo{Name: name, CloneURL: url, By: "ann"}})
		env.want(ErrRepoExists, Command{RenameRepo: &RenameRepo{From: "acme/web", To: name, By: "ann"}})
	}

	// A standalone agent does not know the repositories, and has already accepted the webhook.
	respelled := func(sha string) Command {
		return pushOf("Acme/API", "https://git.test/Acme/API.git", sha, RepoFacts{})
	}
	if b, _ := env.Build(env.must(respelled("b")).Build); b.Commit.Repo != "acme/api" || b.Commit.CloneURL != url {
		t.Errorf("the webhook built %s from %s", b.Commit.Repo, b.Commit.CloneURL)
	}
	env.must(settingOf("acme/api", SettingValue{Name: settingEnabled, Value: "false"}))
	env.want(ErrRepoDisabled, respelled("c"))
}

func TestExistingSpellingsKeepBuilding(t *testing.T) {
	env := newRepoEnv(t, stateversion.Outcomes-1)
	env.must(pushOf("acme/api", apiURL, "a", RepoFacts{}))
	env.must(pushOf("acme/API", apiURL, "a", RepoFacts{}))
	env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.Outcomes}})
	for _, name := range []string{"acme/api", "acme/API"} {
		if b, _ := env.Build(env.must(pushOf(name, apiURL, "b", RepoFacts{})).Build); b.Commit.Repo != name {
			t.Errorf("a push to %s built %s", name, b.Commit.Repo)
		}
	}
}
