package api_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

const (
	accessOwner = "zebra"
	accessRepo  = accessOwner + "/ledger"
	accessURL   = "https://forge.test/" + accessRepo + ".git"

	readerData    = "FOR_READERS"    // in commit messages, logs and artifacts
	developerData = "FOR_DEVELOPERS" // in the names of secrets and the values of variables
)

// accessCaller is a caller of TestAccessTable, with its roles on the cluster, on accessRepo and on another repository.
type accessCaller struct {
	name                 string
	cluster, repo, other fsm.Role
	person, approver     bool
	header               []string // name and value of its credential
}

// accessWorld is the node of TestAccessTable. It returns to its initial state after each write.
type accessWorld struct {
	*apitest.World
	node    *apitest.Node
	public  bool
	initial []byte                      // a snapshot
	values  map[fsm.TrustLevel][]string // pairs of a placeholder and its value

	callers               []accessCaller
	rootToken, rootPerson accessCaller // admins who are also approvers
}

func newAccessWorld(t *testing.T, public bool) *accessWorld {
	w := &accessWorld{public: public, values: make(map[fsm.TrustLevel][]string)}
	w.World, w.node = newSettingsWorld(t, nil, "a")
	w.Remote = api.RemoteRefs{{Ref: "refs/heads/main", SHA: sha, Default: true}}
	w.node.PipelineFile = []byte("# " + readerData)
	w.addCallers()
	w.addRepo()
	for _, level := range []fsm.TrustLevel{fsm.TrustProtected, fsm.TrustRepository, fsm.TrustFork} {
		w.addBuilds(level)
	}
	common := []string{
		"{token}", w.node.Auth.Token(), "{sha}", sha, "{repo...}", accessRepo, "{url}", accessURL, "/nodes/{id}", "/nodes/a",
		"/{repo}", "/" + strings.ReplaceAll(accessRepo, "/", "%2F"), "{repo}", accessRepo, "{secret}", developerData, "{$}", "",
		"{hook}", storeDelivery(w.node, accessRepo, inbox.Outcome{Status: inbox.Accepted, Build: 1}),
	}
	for s := range w.node.State().Schedules() {
		common = append(common, "{schedule}", s.ID())
	}
	for level := range w.values {
		w.values[level] = append(w.values[level], common...)
	}
	var snapshot bytes.Buffer
	if _, err := w.node.State().WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	w.initial = snapshot.Bytes()
	return w
}

func (w *accessWorld) addCallers() {
	w.Must(fsm.Command{SetSignInProvider: &fsm.SetSignInProvider{Provider: fsm.SignInProvider{
		Name: "sso", Kind: fsm.SignInOIDC, URL: w.node.Public.URL, ClientID: "ci", Sealed: []byte("x"),
		PublicURLs: []string{w.node.Public.URL}, Lifetime: time.Hour,
	}}})
	add := func(c accessCaller) { w.callers = append(w.callers, w.signIn(c)) }
	w.callers = []accessCaller{{name: "anonymous"}}
	for kind, person := range map[string]bool{"token": false, "person": true} {
		for _, role := range fsm.Roles {
			name := kind + "-" + string(role)
			add(accessCaller{name: name + "-of-all", person: person, cluster: role, repo: role, other: role})
			add(accessCaller{name: name + "-of-repo", person: person, repo: role})
			add(accessCaller{name: name + "-of-other", person: person, other: role})
		}
		add(accessCaller{name: kind + "-approver", person: person, repo: fsm.RoleDeveloper, approver: true})
		add(accessCaller{name: kind + "-approver-but-reader", person: person, repo: fsm.RoleReader, approver: true})
	}
	add(accessCaller{name: "person-reader-but-admin-of-other", person: true, repo: fsm.RoleReader, other: fsm.RoleAdmin})
	add(accessCaller{name: "person-developer-but-admin-of-other", person: true, repo: fsm.RoleDeveloper, other: fsm.RoleAdmin})
	w.rootToken = w.signIn(accessCaller{name: "token-root", cluster: fsm.RoleAdmin, approver: true})
	w.rootPerson = w.signIn(accessCaller{name: "person-root", person: true, cluster: fsm.RoleAdmin, approver: true})
}

// signIn returns c with a token, or with the cookie of a session.
func (w *accessWorld) signIn(c accessCaller) accessCaller {
	var rules []fsm.AllowRule
	for repo, role := range map[string]fsm.Role{"": c.cluster, accessRepo: c.repo, "other/app": c.other} {
		if role != "" && (repo == "" || c.cluster == "") {
			rules = append(rules, fsm.AllowRule{Match: fsm.MatchID, Value: c.name, Role: role, Repos: strings.Fields(repo)})
		}
	}
	if !c.person {
		c.header = token(w.World, c.name, rules[0].Role, rules[0].Repos...)
		return c
	}
	w.Must(fsm.Command{ChangeAllowRules: &fsm.ChangeAllowRules{Provider: "sso", Add: rules}})
	person := &fsm.Person{Provider: "sso", Profile: fsm.Profile{Subject: c.name, Login: c.name}}
	digest := sha256.Sum256([]byte(c.name))
	session := fsm.Session{Digest: digest[:], Person: person.ID(), Expires: time.Now().Add(time.Hour)}
	w.Must(fsm.Command{OpenSession: &fsm.OpenSession{Session: session, Person: person, ProviderURL: w.node.Public.URL}})
	cookie := w.node.Auth.SessionCookie(session.ID(), time.Hour, false)
	c.header = []string{"Cookie", cookie.Name + "=" + cookie.Value}
	return c
}

// addRepo adds accessRepo. Its environment and its secret are restricted to the protected refs.
func (w *accessWorld) addRepo() {
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{Name: accessRepo, CloneURL: accessURL, DefaultBranch: "main", By: "ann"}})
	w.Must(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Repo: accessOwner + "/**", Set: []fsm.SettingValue{
		{Name: "public-read", Value: fmt.Sprint(w.public)}, {Name: "build-forks", Value: fsm.ApproveForks},
	}}})
	w.Must(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Repo: accessRepo, Set: []fsm.SettingValue{
		{Name: "var.NOTE", Value: developerData},
	}}})
	protected := &fsm.Restriction{Refs: []string{fsm.ProtectedRefs}}
	env := &fsm.SetEnvironment{Repo: accessRepo, Name: "production", Restriction: protected, By: "ann"}
	for _, c := range append([]accessCaller{w.rootToken, w.rootPerson}, w.callers...) {
		if c.approver {
			env.Approvers = append(env.Approvers, map[bool]string{true: "sso:"}[c.person]+c.name)
		}
	}
	w.Must(fsm.Command{SetEnvironment: env})
	for _, name := range []string{developerData, fsm.EnvironmentSecret("production", developerData), fsm.RegistrySecret("r.test")} {
		sealed, err := apitest.Box(w.T).Seal(accessRepo, name, "value")
		if err != nil {
			w.T.Fatal(err)
		}
		w.Must(fsm.Command{SetSecret: &fsm.SetSecret{Secret: fsm.Secret{Repo: accessRepo, Name: name, Sealed: sealed}}})
	}
}

// addBuilds adds a finished build and a running build of a trust level. A fork also gets one that awaits approval.
func (w *accessWorld) addBuilds(level fsm.TrustLevel) {
	ended := w.addBuild(level, pipeline.Job{Name: "test"})
	finishWithArtifacts(w.World, job(ended, 1), "a", time.Time{}, map[string]string{"app": readerData})
	ship := pipeline.Job{Name: "ship", When: pipeline.When{Manual: true}}
	if level == fsm.TrustProtected {
		ship.Environment = "production"
	}
	live := w.addBuild(level, pipeline.Job{Name: "test", Steps: []pipeline.Step{{Name: "step"}}}, ship)
	running, held := job(live, 1), job(live, 2)
	w.Assign(running, "a")
	w.Start(running)
	w.node.Logs.Write(w.T, running, 1, readerData)
	if level == fsm.TrustFork {
		held = job(w.addBuild(level), 0)
	}
	w.values[level] = []string{
		"/builds/{id}", "/builds/" + itoa(live), "/jobs/{id}", "/jobs/" + running.String(), "{running}", running.String(),
		"{held}", held.String(), "{ended}", itoa(ended),
	}
}

// addBuild adds a build. If there are jobs, it also approves and plans it.
func (w *accessWorld) addBuild(level fsm.TrustLevel, jobs ...pipeline.Job) fsm.BuildID {
	c := fsm.Commit{Repo: accessRepo, CloneURL: accessURL, SHA: sha, Ref: "refs/heads/main", Event: fsm.EventPush, Message: readerData}
	switch level {
	case fsm.TrustRepository:
		c.Ref = "refs/heads/topic"
	case fsm.TrustFork:
		c.Ref, c.Event, c.Fork = "refs/pull/7/head", fsm.EventPullRequest, true
	}
	plan := job(w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: fmt.Sprint("k", w.Index), Commit: c}}).Build, 0)
	if len(jobs) == 0 {
		return plan.Build
	}
	if c.Fork {
		w.Must(fsm.Command{DecideJob: &fsm.DecideJob{Job: plan, Approve: true, By: "ann"}})
	}
	w.Assign(plan, "a")
	w.Finish(plan, fsm.Outcome{
		Status: fsm.Passed, Verification: &fsm.RefVerification{Result: fsm.Verified, Head: sha},
		Plan: &pipeline.Pipeline{Jobs: jobs, Schedules: []pipeline.Schedule{{Cron: "0 3 * * *", Branch: "main"}}},
	})
	if b, _ := w.node.State().Build(plan.Build); w.node.State().Trust(b) != level {
		w.T.Fatalf("build %d has the trust level %s, want %s", b.ID, w.node.State().Trust(b), level)
	}
	return plan.Build
}

type accessRequest struct{ method, path, body string }

func (r accessRequest) String() string { return r.method + " " + r.path }

var unfilledPlaceholder = regexp.MustCompile(`\{[a-z.]+\}`)

// request fills in the placeholders of a row.
func (w *accessWorld) request(row accessRow, level fsm.TrustLevel) accessRequest {
	fill := strings.NewReplacer(w.values[level]...).Replace
	body := strings.ReplaceAll(fill(row.body), "{bundle}", bundle)
	return accessRequest{row.method, unfilledPlaceholder.ReplaceAllString(fill(row.path), "x"), body}
}

type accessResponse struct {
	status int
	body   string
	wrote  bool // the request appended to the Raft log
}

// streamRecorder ends a streaming response when it is first flushed.
type streamRecorder struct {
	*httptest.ResponseRecorder
	cancel context.CancelFunc
}

func (r streamRecorder) Flush() { r.cancel() }

// SetWriteDeadline and SetReadDeadline make http.ResponseController accept the recorder.
func (streamRecorder) SetWriteDeadline(time.Time) error { return nil }
func (streamRecorder) SetReadDeadline(time.Time) error  { return nil }

func (w *accessWorld) send(request accessRequest, c accessCaller) accessResponse {
	ctx, cancel := context.WithCancel(w.T.Context())
	defer cancel()
	r := httptest.NewRequestWithContext(ctx, request.method, request.path, strings.NewReader(request.body))
	r.Header = http.Header{"Sec-Fetch-Site": {"same-origin"}, "Content-Type": {"application/x-www-form-urlencoded"}}
	if strings.HasPrefix(request.path, "/api/") {
		r.Header.Set("Content-Type", "application/json")
	}
	if strings.HasSuffix(request.path, "/shell") {
		r.Header.Set("Upgrade", api.ShellProtocol)
	}
	if c.header != nil {
		r.Header.Set(c.header[0], c.header[1])
	}
	recorder, index := httptest.NewRecorder(), w.Index
	w.node.Public.Config.Handler.ServeHTTP(streamRecorder{recorder, cancel}, r)
	if w.Index != index {
		if err := w.node.Restore(bytes.NewReader(w.initial)); err != nil {
			w.T.Fatal(err)
		}
	}
	return accessResponse{recorder.Code, recorder.Body.String(), w.Index != index}
}
