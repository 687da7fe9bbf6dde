package forgetest

import (
	"crypto/rand"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
)

// fakeDriver is the Driver of a Forge.
type fakeDriver struct {
	*OAuthServer
	site Site

	// changing serializes the changes of refs, and guards the fields below.
	changing sync.Mutex
	pulls    []*pullRequest
	required map[string][]string // by project
}

// DriveFake starts f with OAuth endpoints, and returns its Driver. The organisation is named after name.
func DriveFake(t testing.TB, f *Forge, name string) Driver {
	d := &fakeDriver{OAuthServer: &OAuthServer{Forge: f}, required: make(map[string][]string)}
	f.serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isGitRequest(r) { // the OAuth server handles one request at a time
			f.ServeHTTP(w, r)
		} else {
			d.OAuthServer.ServeHTTP(w, r)
		}
	}))
	product := map[string]string{"github": "GitHub", "gitlab": "GitLab", "gitea": "Gitea"}[f.Kind]
	if f.Forgejo {
		product = "Forgejo"
	}
	if f.Kind != "github" { // GitHub allows no dot in an owner's name
		name += ".test"
	}
	d.site = Site{Kind: f.Kind, Product: product, URL: f.URL, Org: name}
	return d
}

func (d *fakeDriver) Site() Site { return d.site }

func (d *fakeDriver) CreateUser(_ testing.TB, name string) User {
	d.mu.Lock()
	defer d.mu.Unlock()
	u := User{ID: int64(len(d.users) + 100), Login: name, Token: rand.Text(), Repos: make(map[string]string)}
	d.users = append(d.users, u)
	return u
}

// account returns the current record of a user. All its tokens share the map Repos.
func (d *fakeDriver) account(u User) User {
	d.mu.Lock()
	defer d.mu.Unlock()
	return *d.userOf(u.Token)
}

func (d *fakeDriver) CreateToken(_ testing.TB, u User, scopes ...string) string {
	u = d.account(u)
	u.Token, u.Scopes = rand.Text(), scopes
	d.AddUser(u)
	return u.Token
}

func (d *fakeDriver) DisableUser(_ testing.TB, u User) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.disabled = append(d.disabled, u.ID)
}

func (d *fakeDriver) CreateTeam(_ testing.TB, name string, member User) {
	member = d.account(member)
	member.Orgs, member.Teams = append(member.Orgs, d.site.Org), append(member.Teams, d.site.Org+"/"+name)
	d.Update(member)
}

func (d *fakeDriver) CreateOAuthApp(testing.TB, User, string) (clientID, secret string) {
	return ClientID, ClientSecret
}

// Authorize is for one user at a time, until the application has exchanged the code.
func (d *fakeDriver) Authorize(t testing.TB, u User, authURL string) string {
	t.Helper()
	d.SignInAs(d.account(u))
	return NewBrowser(t).Get(t, authURL).WantRedirect(t)
}

func (d *fakeDriver) CreateRepo(t testing.TB, name string) string {
	t.Helper()
	return d.createProject(t, d.site.Org+"/"+name)
}

func (d *fakeDriver) createProject(t testing.TB, project string) string {
	t.Helper()
	d.git(t, project, "init", "--quiet", "--bare", "--template=", "--initial-branch=main")
	d.mu.Lock()
	defer d.mu.Unlock()
	d.Projects = append(d.Projects, project)
	return project
}

func (d *fakeDriver) Grant(_ testing.TB, project string, u User, role string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	u.Repos[project] = role
}

func (d *fakeDriver) RenameRepo(t testing.TB, project, name string) string {
	t.Helper()
	d.Rename(t, project, d.site.Org+"/"+name)
	return d.site.Org + "/" + name
}

func (d *fakeDriver) Fork(t testing.TB, project string, u User) string {
	t.Helper()
	return d.createProject(t, u.Login+"/"+path.Base(project))
}

func (d *fakeDriver) Push(t testing.TB, project string, u User, dir string, refspecs ...string) {
	t.Helper()
	d.changing.Lock()
	defer d.changing.Unlock()
	before := d.refs(t, project)
	d.git(t, project, append([]string{"-C", dir, "--git-dir=.git", "push", "--quiet", d.gitDir(project)}, refspecs...)...)
	after := d.refs(t, project)
	for _, refspec := range refspecs {
		_, name, _ := strings.Cut(refspec, ":")
		if strings.HasPrefix(name, "refs/for/main/") && d.Kind == "gitea" { // AGit
			if before[name].id == "" {
				d.open(t, &pullRequest{project: project, source: project, ref: name, author: u.Login})
				continue
			}
		} else {
			d.sendPush(t, project, u.Login, name, before[name], after[name])
		}
		for _, pull := range d.pulls {
			if pull.source == project && pull.ref == name && after[name].id != "" {
				d.sendPullRequest(t, pull)
			}
		}
	}
}

func (d *fakeDriver) StoreLFSObject(_ testing.TB, _ string, _ User, content string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lfsObjects == nil {
		d.lfsObjects = make(map[string]string)
	}
	d.lfsObjects[lfsID(content)] = content
}

func (d *fakeDriver) CreatePullRequest(t testing.TB, project string, u User, source, branch string) int {
	t.Helper()
	d.changing.Lock()
	defer d.changing.Unlock()
	return d.open(t, &pullRequest{project: project, source: source, ref: "refs/heads/" + branch, author: u.Login})
}

func (d *fakeDriver) open(t testing.TB, pull *pullRequest) (number int) {
	t.Helper()
	d.pulls = append(d.pulls, pull)
	for _, other := range d.pulls {
		if other.project == pull.project {
			pull.number++
		}
	}
	d.sendPullRequest(t, pull)
	return pull.number
}

func (d *fakeDriver) RequireStatuses(_ testing.TB, project string, names ...string) {
	d.changing.Lock()
	defer d.changing.Unlock()
	d.required[project] = names
}

// Merge can only fast-forward.
func (d *fakeDriver) Merge(t testing.TB, project string, u User, number int) (head string, err error) {
	t.Helper()
	d.changing.Lock()
	defer d.changing.Unlock()
	pull := d.pull(project, number)
	if !d.passed(pull) {
		return "", ErrStatusRequired
	}
	if err := d.MergeRefusal(project, pull.head); err != nil {
		return "", err
	}
	const main = "refs/heads/main"
	before := d.refs(t, project)[main]
	d.git(t, project, "merge-base", "--is-ancestor", main, pull.head)
	d.git(t, project, "update-ref", main, pull.head)
	d.sendPush(t, project, u.Login, main, before, d.refs(t, project)[main])
	pull.merged = true
	d.sendPullRequestEvent(t, pull, u.Login, object{"action": map[string]string{"gitlab": "merge", "github": "closed", "gitea": "closed"}[d.Kind]})
	return pull.head, nil
}

// passed reports whether a pull request's head has the required statuses. On GitLab, those are all statuses in the
// pipeline of the source branch.
func (d *fakeDriver) passed(pull *pullRequest) bool {
	names, latest := d.required[pull.project], make(map[string]string)
	for _, s := range d.Statuses(pull.head) {
		if s.Project != pull.project || d.Kind == "gitlab" && s.Ref != pull.branch() {
			continue
		}
		latest[s.Context] = s.State
	}
	if d.Kind == "gitlab" && len(names) > 0 && len(latest) > 0 {
		names = slices.Collect(maps.Keys(latest))
	}
	return !slices.ContainsFunc(names, func(name string) bool { return latest[name] != "success" })
}

func (d *fakeDriver) LatestStatuses(_ testing.TB, project, sha string) map[string]Status {
	latest := make(map[string]Status)
	for _, s := range d.Statuses(sha) {
		if s.Project == project {
			latest[s.Context] = s
		}
	}
	return latest
}

func (d *fakeDriver) WebhookURLs(_ testing.TB, project string) (urls []string) {
	for _, h := range d.Hooks(project) {
		urls = append(urls, h.URL)
	}
	return urls
}
