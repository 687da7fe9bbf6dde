package outcomes

// This file checks that no repository gets another one's grants by taking its name. The model knows the repositories by
// the order of their creation, and never reads their IDs.

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/pipeline"
)

// contestedNames are the names that pass between repositories. All grants are made for the first.
var contestedNames = []string{appRepo, "acme/second", "other/third"}

// renameWorld is a cluster in which repositories are added, renamed and removed.
type renameWorld struct {
	*world
	holders map[string]int // by name; the repository with the grants is 1
	created int
	worker  *fsm.WorkerToken
}

func TestTrustWithRenames(t *testing.T) {
	node := newAPINode(t)
	for seed := *first; seed < *first+(*scenarios+4)/5; seed++ {
		g := newGenerator(seed)
		w := &renameWorld{world: newWorld(t.Context(), node, &trustScenario{}), holders: map[string]int{}}
		w.grantAll()

		for range 12 {
			w.changeName(g)
			for name, holder := range w.holders {
				for grant, has := range w.grantsOf(name) {
					if has != (holder == 1) {
						t.Fatalf("seed %d: repository %d, now %s, has %s: %t\n%s",
							seed, holder, name, grant, has, strings.Join(w.log, "\n"))
					}
				}
			}
		}

		if err := w.state.Verify(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func (w *renameWorld) grantAll() {
	w.create(appRepo)
	w.must(fsm.Command{AddRepo: &fsm.AddRepo{Name: downstreamRepo, CloneURL: cloneURL(downstreamRepo), By: fsm.ByAdmin}})
	w.configure("PUT /settings/allow-triggers-from?repo=acme/**", object{"value": "acme/unused," + appRepo + ":any-ref"})
	w.configure("PUT /settings/allow-include?repo="+downstreamRepo, object{"value": appRepo})
	w.addToken(reader, fsm.RoleReader, appRepo)

	app := []string{appRepo}
	w.worker = &fsm.WorkerToken{
		Name: "office", Digest: make([]byte, sha256.Size), Repos: app, Trust: []fsm.TrustLevel{fsm.TrustRepository},
	}
	w.must(fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Add: w.worker}})
	w.must(fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: fsm.NotificationTarget{
		Name: fsm.WebhookTargetName("chat"), Kind: fsm.KindWebhook, URL: publicURL, Sealed: []byte("key"), Repos: appRepo,
	}}})
	w.must(fsm.Command{SetSignInProvider: &fsm.SetSignInProvider{Provider: fsm.SignInProvider{
		Name: "home", Kind: fsm.SignInOIDC, URL: publicURL, ClientID: "ci", Sealed: []byte("secret"),
		PublicURLs: []string{publicURL}, Lifetime: time.Hour,
	}}})
	w.must(fsm.Command{ChangeAllowRules: &fsm.ChangeAllowRules{Provider: "home", Add: []fsm.AllowRule{
		{Match: fsm.MatchID, Value: "7", Role: fsm.RoleAdmin, Repos: app},
	}}})

	w.restartNode()
}

// restartNode registers a node and its pool. Its flags and its file keep the first name, beside one that changes.
func (w *renameWorld) restartNode() {
	w.logf("the node restarts")
	names := []string{appRepo, fmt.Sprint("unused/", w.state.Index())}
	w.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "reserved", ReservedFor: names, PublicRead: names}}})
	w.must(fsm.Command{SetPools: &fsm.SetPools{Pools: []fsm.PoolSpec{{
		Name: "cloud", Repos: names, Trust: w.worker.Trust, Executor: "docker", Max: 1,
		Size: pipeline.Resources{CPU: 1000, Memory: 1 << 30},
	}}}})
}

// create makes a push create a repository.
func (w *renameWorld) create(name string) {
	w.logf("a push creates %s", name)
	w.created++
	w.holders[name] = w.created

	c := fsm.Commit{Repo: name, CloneURL: cloneURL(name), SHA: fmt.Sprintf("%040d", w.created), Ref: mainRef, Event: fsm.EventPush}
	w.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
}

func (w *renameWorld) changeName(g *generator) {
	from, to := pick(g, contestedNames...), pick(g, contestedNames...)
	switch {
	case w.holders[from] == 0:
		w.create(from)
	case w.holders[to] == 0:
		w.rename(from, to, g.chance(0.5))
	case g.chance(0.3):
		w.configure("DELETE /repos/"+from, nil)
		delete(w.holders, from)
	case from != to:
		w.rename(from, "acme/swap", false)
		w.rename(to, from, false)
		w.rename("acme/swap", to, false)
	default:
		w.restartNode()
	}
}

func (w *renameWorld) rename(from, to string, atForge bool) {
	w.logf("%s becomes %s", from, to)
	if atForge {
		w.must(fsm.Command{RenameRepo: &fsm.RenameRepo{From: from, To: to, CloneURL: cloneURL(to), By: fsm.ByWebhook}})
	} else {
		w.configure("POST /repos/"+url.PathEscape(from)+"/rename", object{"name": to})
	}

	w.holders[to] = w.holders[from]
	delete(w.holders, from)
}

// grantsOf reports which of the grants a repository has.
func (w *renameWorld) grantsOf(name string) map[string]bool {
	s := w.state
	b, _ := s.Build(fsm.BuildID(w.holders[name]))
	plan, _ := s.Job(fsm.JobID{Build: b.ID})
	job := &fsm.Job{ID: plan.ID, Repo: name, Kind: fsm.KindRun, Spec: &pipeline.Job{
		Trigger: &pipeline.Trigger{Repo: downstreamRepo},
	}}
	admits := func(n *fsm.Node) bool {
		_, refusal := s.Reservation(n, job)
		return refusal == ""
	}

	reserved, _ := s.Node("reserved")
	worker, _ := s.WorkerToken(w.worker.ID())
	webhook := slices.Collect(s.NotificationTargets())[0]
	roles := s.RolesOf(&fsm.Person{Provider: "home", Profile: fsm.Profile{Subject: "7"}})
	read := w.send(reader, http.MethodGet, request{path: fmt.Sprint("/api/v1/builds/", b.ID)})

	return map[string]bool{
		"allow-triggers-from": s.TriggerRefusal(job) == "",
		"allow-include":       len(s.JobGrant(b, plan).Includes) > 0,
		"the API token":       read.Code == http.StatusOK,
		"the worker token":    s.WorkerRefusal(worker, job) == "",
		"the sign-in rule":    fsm.Covers(roles[0].Repos, name),
		"the webhook":         webhook.Repos == "" || fsm.MatchRepo(webhook.Repos, name),
		"the pool":            admits(s.Pools()[0].Node()),
		"--reserve-for":       admits(reserved),
		"--public-read":       settings.NewPolicy(s.Settings(), s.RenamedPublicRead()).IsPublic(name, reserved.PublicRead),
	}
}
