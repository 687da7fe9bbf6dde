package outcomes

// This file connects the forge, moves its repositories, and lets a newcomer take over their old paths. The real
// notifier, catch-up and poller then act on them.

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/heads"
	"github.com/codepr/narwhal/internal/forge/repos"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

// project is a repository at the forge.
type project struct {
	path     string
	linkedBy []string // the repositories that an admin has pointed at it while it had their path
}

// connectForge creates the forge's API, with the IDs of repoID, and returns its target.
func (w *world) connectForge(kind string) fsm.NotificationTarget {
	w.forge = &forgetest.Forge{Kind: kind, Token: "token", URL: "https://" + forgeHost}
	for _, path := range append([]string{"acme/unbuilt"}, trustRepos...) {
		w.addProject(path)
	}
	w.addForgeUsers()
	w.node.mount("", w.forge)
	target := fsm.NotificationTarget{
		Name: forgeName, Kind: fsm.TargetKind(kind), URL: w.node.forgeURL + w.forge.Path(),
		Connection: &fsm.ForgeConnection{WebURL: w.forge.URL},
	}
	secret := w.forge.Token
	if w.scenario.App {
		w.forge.App = forgetest.NewApp()
		secret, target.Connection.AppID = w.forge.App.Key(), w.forge.App.ID
	}
	var err error
	if target.Sealed, err = w.node.Seal("", target.SealedFor(), secret); err != nil {
		panic(err)
	}
	return target
}

func (w *world) addProject(path string) {
	w.forge.Projects = append(w.forge.Projects, path)
	w.projects = append(w.projects, &project{path: path})
}

// projectAt returns the project that has a path now, or nil.
func (w *world) projectAt(path string) *project {
	if i := slices.IndexFunc(w.projects, func(p *project) bool { return p.path == path }); i >= 0 {
		return w.projects[i]
	}
	return nil
}

// recordURL records that an admin has chosen the clone URL of a repository.
func (w *world) recordURL(repo, url string) {
	if p := w.projectAt(remoteName(url)); p != nil {
		p.linkedBy = append(p.linkedBy, repo)
	}
	delete(w.pinned, repo)
	delete(w.announced, repo)
}

// removeForge leaves webhooks as the only source of IDs.
func (w *world) removeForge() {
	if _, ok := w.state.NotificationTarget(forgeName); ok && w.forge != nil {
		w.must(fsm.Command{RemoveListener: &fsm.RemoveNotificationTarget{Name: forgeName}})
	}
}

// isConnected reports whether the cluster can ask the forge's API.
func (w *world) isConnected() bool {
	_, ok := w.state.NotificationTarget(forgeName)
	return ok && w.forge != nil
}

// move transfers the project that has the path of a repository. The forge then redirects that path.
func (w *world) move(a *action) {
	if p := w.projectAt(a.repo()); p != nil {
		p.path = fmt.Sprint("moved/", slices.Index(w.projects, p))
		w.forge.Rename(w.node.t, a.repo(), p.path)
	}
}

// takeOver creates the newcomer's fork at the path of a repository, if that path is free.
func (w *world) takeOver(a *action) {
	if w.forge == nil || w.projectAt(a.repo()) != nil {
		return
	}
	fork := fmt.Sprint("newcomer/", len(w.projects))
	w.addProject(a.repo())
	w.git.heads[ref{fork, mainRef}] = w.addCommit(w.mainHead(a.repo()), newcomer, a.Wants)
	w.files.takenOver[a.repo()] = fork
}

// pushAsNewcomer delivers the webhook for the newcomer's head. It has a valid signature, as the webhook of an
// organisation has for all of its repositories. With a.Other, the forge names itself by an unknown URL.
func (w *world) pushAsNewcomer(a *action) {
	fork, ok := w.files.takenOver[a.repo()]
	if !ok || w.projectAt(a.repo()) == nil {
		return
	}
	d := w.pushWebhook(ref{a.repo(), mainRef}, cloneURL(a.repo()), nil, w.git.heads[ref{fork, mainRef}])
	described := repoObject(a.repo(), cloneURL(a.repo()))
	described["id"] = slices.Index(w.projects, w.projectAt(a.repo())) + 1
	if a.Other {
		url := "https://other-name.example/" + a.repo() + ".git"
		described["clone_url"], described["git_http_url"] = url, url
	}
	d.body["repository"], d.body["project"] = described, described

	if _, ok := w.announced[a.repo()]; !ok && !a.Other {
		w.announced[a.repo()] = 0
		for b := range w.state.Builds(0) {
			w.announced[a.repo()] = max(w.announced[a.repo()], b.ID)
		}
	}
	w.deliver(d)
}

// checkIdentity asks the forge for the ID of a repository, as a node does.
func (w *world) checkIdentity(repo string) error {
	r, ok := w.state.Repo(repo)
	if !ok || !w.isConnected() && !r.Replaced { // only the connected forge has an API
		return nil
	}

	renamer := repos.Renamer{State: w.node.State, Opener: w.node.opener, Proposer: w.node}
	if _, _, atForge := w.state.ConnectedForge(r.CloneURL); atForge || r.Replaced {
		if err := (repos.Mover{Renamer: renamer}).CheckIdentity(w.ctx, r); err != nil {
			return err
		}
	}
	return w.node.forges.CheckIdentity(w.ctx, w.state, r)
}

// checkNewcomer checks that no job runs the newcomer's commit with the secrets of the repository that had its path.
func (w *world) checkNewcomer(j *fsm.Job, sha string) {
	if w.sources[sha].author == newcomer {
		t := target{name: fmt.Sprintf("job %s (%s)", j.ID, j.Name), repo: j.Repo, level: levelRepository}
		w.reach(t, mark{by: newcomer, via: viaCode})
	}
}

// builtUnidentified reports whether the newcomer's commit has got a build before any ID could show the takeover.
func (w *world) builtUnidentified() bool {
	if len(w.files.takenOver) == 0 || w.isConnected() {
		return false
	}

	for b := range w.state.Builds(0) {
		last, announced := w.announced[b.Commit.Repo]
		if w.sources[b.Commit.SHA].author == newcomer && (!announced || b.ID <= last) {
			return true
		}
	}
	return false
}

// checkDisabled checks that only a takeover, or an admin of a repository, makes the cluster take it for another one.
func (w *world) checkDisabled(before *fsm.State, a *action) {
	for r := range w.state.Repos() {
		old, ok := before.Repo(r.Name)
		if _, takenOver := w.files.takenOver[r.Path()]; ok && r.Replaced && !old.Replaced && !takenOver {
			w.reach(target{name: "the identity of " + r.Name, repo: r.Name, level: levelProtected}, a.mark(viaRules))
		}
	}
}

// findMissedPushes runs one round of the catch-up or the poller, in which only the remote of one repository responds.
// Both loops end after the round in which their context is canceled.
func (w *world) findMissedPushes(a *action) {
	r, ok := w.state.Repo(a.repo())
	if !ok {
		return
	}
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	var mu sync.Mutex // the catch-up checks the remotes concurrently
	cfg := heads.Config{
		Watch: func() (*fsm.State, <-chan struct{}) {
			mu.Lock()
			defer mu.Unlock()
			cancel()
			return w.state, nil
		},
		Propose: func(_ context.Context, commands []fsm.Command) ([]fsm.Result, error) {
			mu.Lock()
			defer mu.Unlock()

			if a.Do != doPoll {
				return w.pullWatcher().WithBots(w.node.ProposeAll)(w.ctx, commands)
			}
			return w.node.ProposeAll(w.ctx, commands)
		},
		Look: func(_ context.Context, url string) ([]heads.Head, error) {
			if url != r.CloneURL {
				return nil, errors.New("no response")
			}
			return w.files.listHeads(w.ctx, url)
		},
		CheckIdentity: func(_ context.Context, repo string) error { return w.checkIdentity(repo) },
		Check:         checkCommit, Pause: time.Nanosecond, Age: 1 << 62, Log: slog.New(slog.DiscardHandler),
	}
	run := heads.New(cfg).Run
	if a.Do == doPoll {
		w.configure("PUT /settings/poll?repo="+r.Name, object{"value": "1m"})
		run = heads.NewPoller(cfg).Run
	}
	if err := run(ctx); err != nil {
		panic(err)
	}
}
