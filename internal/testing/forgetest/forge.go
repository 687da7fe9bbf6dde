// Package forgetest is a fake of GitHub, GitLab, Gitea and Forgejo: the parts of their REST APIs that narwhal calls,
// git over HTTP, and webhooks. It follows their published API descriptions, including pagination, rate limits and
// errors, and rejects the requests that they would reject.
//
// A Driver performs user actions at a forge. It exists for the fakes and for a real Gitea or Forgejo, so that the same
// scenarios run against both.
//
// Start reading at Forge and its routes.
package forgetest

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// Forge serves one kind of forge. Set its fields before the first request.
type Forge struct {
	Kind    string // "github", "gitlab" or "gitea"
	Forgejo bool   // with Kind "gitea"
	// Token belongs to the user BotLogin, who has all scopes and is an admin of all Projects.
	Token    string
	Projects []string // paths of private repositories; the ID of each is its position plus one
	Public   []string // those of Projects that need no credentials
	App      *App     // GitHub only
	// UnknownEvent is a webhook event that the forge rejects, like a version from before it was introduced.
	UnknownEvent string
	// URL is the forge's start page. Start sets it.
	URL string

	mu        sync.Mutex
	users     []User
	statuses  []Status
	checkRuns []CheckRun
	comments  []Comment
	hooks     []Hook
	lastHook  int64
	gitRoot   string
	override  func(w http.ResponseWriter) // see Override
	requests  int
	fetches   int // see Fetches

	requestLimit, writeLimit rateLimit // see LimitRate and LimitWrites

	oldPaths   map[string]int    // the position in Projects of each renamed project
	disabled   []int64           // IDs of users
	lfsObjects map[string]string // contents by ID

	pullRequests   []PullRequest // newest first
	pushLog        []loggedPush
	pushLogFailure int // see FailPushLog

	requiredChecks map[string][]RequiredCheck // by project
}

// Start serves the forge on loopback until the test ends, and returns f.
func (f *Forge) Start(t testing.TB) *Forge {
	f.serve(t, f)
	return f
}

func (f *Forge) serve(t testing.TB, handler http.Handler) {
	server := httptest.NewUnstartedServer(handler)
	f.URL, f.gitRoot = "http://"+server.Listener.Addr().String(), t.TempDir()
	server.Start()
	t.Cleanup(server.Close)
}

// Path returns the path prefix of the API on a self-hosted forge.
func (f *Forge) Path() string {
	return map[string]string{"github": "/api/v3", "gitlab": "/api/v4", "gitea": "/api/v1"}[f.Kind]
}

// Override makes respond handle all API requests, for example to simulate an outage. A nil function restores normal
// operation.
func (f *Forge) Override(respond func(w http.ResponseWriter)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.override = respond
}

// Requests returns the number of API requests received, including rejected ones.
func (f *Forge) Requests() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.requests
}

// call is one API request.
type call struct {
	*Forge
	w       http.ResponseWriter
	r       *http.Request
	user    *User
	project string // from the path
}

// route is an operation. REPO stands for the path of a repository, which differs between the forges.
type route struct {
	kinds, pattern string
	needs          need
	handle         func(*call)
}

var routes = []route{
	{"github gitlab gitea", "GET /user", readUser, (*call).getUser},
	{"github gitea", "GET /user/orgs", readOrgs, (*call).listOrgs},
	{"github", "GET /user/teams", readOrgs, (*call).listTeams},
	{"gitea", "GET /user/teams", readUser, (*call).listTeams},
	{"github", "GET /orgs/{org}/teams/{slug}", readOrgs, (*call).getTeam},
	{"gitea", "GET REPO/collaborators/{login}", readRepos, (*call).checkCollaborator},
	{"gitlab", "GET REPO/members/all/{id}", readRepos, (*call).getMember},
	{"gitlab", "GET /groups", readOrgs, (*call).listOrgs},
	{"github gitea", "GET /user/repos", readRepos, (*call).listRepos},
	{"gitlab", "GET /projects", readRepos, (*call).listRepos},
	{"gitlab", "GET /personal_access_tokens/self", anyToken, (*call).getToken},
	{"github gitlab gitea", "GET REPO", readRepos, (*call).getRepo},
	{"github", "GET REPO/commits", readCode, func(c *call) { c.send(http.StatusOK, []object{}) }},
	{"github gitea", "GET REPO/git/commits/{sha}", readCode, (*call).getCommit},
	{"gitlab", "GET REPO/repository/commits/{sha}", readCode, (*call).getCommit},
	{"github", "GET REPO/activity", readCode, (*call).listPushes},
	{"gitlab", "GET REPO/events", readRepos, (*call).listPushes},
	{"gitea", "GET REPO/activities/feeds", readRepos, (*call).listPushes},
	{"github gitea", "GET REPO/pulls", readPulls, (*call).listPullRequests},
	{"github gitea", "GET REPO/pulls/{pull}", readPulls, (*call).getPullRequest},
	{"gitlab", "GET REPO/merge_requests", readPulls, (*call).listPullRequests},
	{"gitlab", "GET REPO/merge_requests/{pull}", readPulls, (*call).getPullRequest},
	{"github gitea", "GET REPO/branches/{branch...}", readCode, (*call).getBranch},
	{"github", "GET REPO/rules/branches/{branch...}", readRepos, (*call).listBranchRules},
	{"github", "PATCH REPO/branches/{branch}/protection/required_status_checks", manageHooks, (*call).updateRequiredChecks},
	{"gitlab", "GET REPO/repository/branches/{branch}", readCode, (*call).getBranch},
	{"github gitea", "GET REPO/git/trees/{id}", readCode, (*call).getTree},
	{"gitlab", "GET REPO/repository/tree", readCode, (*call).getTree},
	{"github gitea", "GET REPO/git/blobs/{id}", readCode, (*call).getBlob},
	{"gitlab", "GET REPO/repository/blobs/{id}/raw", readCode, (*call).getBlob},
	{"github gitlab gitea", "POST REPO/statuses/{sha}", writeStatuses, (*call).createStatus},
	{"github gitlab gitea", "GET REPO/hooks", manageHooks, (*call).listHooks},
	{"github gitlab gitea", "POST REPO/hooks", manageHooks, (*call).createHook},
	{"github gitea", "PATCH REPO/hooks/{id}", manageHooks, (*call).editHook},
	{"gitlab", "PUT REPO/hooks/{id}", manageHooks, (*call).editHook},
	{"github gitea", "GET REPO/collaborators/{login}/permission", readRepos, (*call).getPermission},
	{"gitlab", "GET REPO/members/all", readRepos, (*call).listMembers},
	{"github gitlab gitea", "DELETE REPO/hooks/{id}", manageHooks, (*call).deleteHook},
	{"github", "GET REPO/commits/{sha}/status", readStatuses, (*call).getCombinedStatus},
	{"github", "GET REPO/commits/{sha}/check-runs", readChecks, (*call).listCheckRuns},
	{"github", "POST REPO/check-runs", writeChecks, (*call).createCheckRun},
	{"github", "PATCH REPO/check-runs/{id}", writeChecks, (*call).updateCheckRun},
	{"github gitea", "GET REPO/issues/{pull}/comments", readComments, (*call).listComments},
	{"github gitea", "POST REPO/issues/{pull}/comments", writeComments, (*call).saveComment},
	{"github gitea", "PATCH REPO/issues/comments/{id}", writeComments, (*call).saveComment},
	{"gitlab", "GET REPO/merge_requests/{pull}/notes", readComments, (*call).listComments},
	{"gitlab", "POST REPO/merge_requests/{pull}/notes", writeComments, (*call).saveComment},
	{"gitlab", "PUT REPO/merge_requests/{pull}/notes/{id}", writeComments, (*call).saveComment},
	{"github", "GET /app/hook/config", appKey, (*call).serveAppWebhook},
	{"github", "PATCH /app/hook/config", appKey, (*call).serveAppWebhook},
	{"github", "DELETE /installation/token", anyToken, (*call).revokeInstallationToken},
	{"github", "GET /app", appKey, (*call).getApp},
	{"github", "GET /app/installations", appKey, (*call).listInstallations},
	{"github", "GET REPO/installation", appKey, (*call).getInstallation},
	{"github", "POST /app/installations/{id}/access_tokens", appKey, (*call).createInstallationToken},
	{"github", "GET /installation/repositories", readRepos, (*call).listInstalledRepos},
	{"github", "GET /rate_limit", anyToken, (*call).getRateLimit},
	{"github", "GET /meta", nothing, func(c *call) { c.send(http.StatusOK, object{"installed_version": "3.17.0"}) }},
	{"gitlab", "GET /version", readUser, func(c *call) { c.send(http.StatusOK, object{"version": "18.2.0"}) }},
	{"gitea", "GET /version", nothing, (*call).getGiteaVersion},
}

// ServeHTTP implements http.Handler.
func (f *Forge) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if isGitRequest(r) {
		f.serveGit(w, r)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests++
	if f.override != nil {
		f.override(w)
		return
	}
	c := &call{Forge: f, w: w, r: r}
	mux := http.NewServeMux()
	for _, rt := range routes {
		if strings.Contains(rt.kinds, f.Kind) {
			for _, pattern := range f.patterns(rt) {
				mux.HandleFunc(pattern, func(http.ResponseWriter, *http.Request) { c.serve(rt) })
			}
		}
	}
	if f.Forgejo {
		mux.HandleFunc("GET /api/forgejo/v1/version", func(http.ResponseWriter, *http.Request) { c.getGiteaVersion() })
	}
	mux.HandleFunc(f.Path()+"/", func(http.ResponseWriter, *http.Request) { c.notFound() })
	mux.ServeHTTP(w, r)
}

// repoPatterns has the replacements of REPO. A name without an owner can be an ID.
var repoPatterns = map[string][]string{
	"github": {"/repos/{owner}/{name}", "/repositories/{name}"},
	"gitlab": {"/projects/{name}"},
	"gitea":  {"/repos/{owner}/{name}"},
}

func (f *Forge) patterns(rt route) (patterns []string) {
	method, path, _ := strings.Cut(rt.pattern, " ")
	for _, repo := range repoPatterns[f.Kind] {
		patterns = append(patterns, method+" "+f.Path()+strings.Replace(path, "REPO", repo, 1))
	}
	return slices.Compact(patterns)
}

func (c *call) serve(rt route) {
	name := strings.TrimPrefix(c.r.PathValue("owner")+"/"+c.r.PathValue("name"), "/")
	var moved bool
	c.project, moved = c.resolve(name)
	switch c.Kind {
	case "github":
		c.w.Header().Set("X-GitHub-Enterprise-Version", "3.17.0")
	case "gitlab":
		c.w.Header().Set("X-Gitlab-Meta", `{"version":"1"}`)
	}
	switch {
	case !c.withinRateLimits() || !c.authorize(rt.needs):
	case moved:
		c.respondMoved(name)
	default:
		rt.handle(c)
	}
}

// object is a JSON object in a response.
type object = map[string]any

func (c *call) send(code int, body any) {
	c.w.Header().Set("Content-Type", "application/json")
	c.w.WriteHeader(code)
	_ = json.NewEncoder(c.w).Encode(body)
}

func (c *call) fail(code int, message string) { c.send(code, object{"message": message}) }

func (c *call) notFound() {
	c.fail(http.StatusNotFound, map[string]string{
		"github": "Not Found", "gitlab": "404 Project Not Found", "gitea": "The target couldn't be found.",
	}[c.Kind])
}

// decode reads the request's body into v, and responds if it is invalid.
func (c *call) decode(v any) bool {
	if !strings.HasPrefix(c.r.Header.Get("Content-Type"), "application/json") {
		c.fail(http.StatusUnsupportedMediaType, "want JSON")
		return false
	}
	if err := json.NewDecoder(c.r.Body).Decode(v); err != nil {
		c.fail(http.StatusBadRequest, err.Error())
		return false
	}
	return true
}

// page returns the requested page of a list, and sets the forge's pagination headers.
func (c *call) page(items []object) []object {
	query, param, size, most := c.r.URL.Query(), "per_page", 30, 100
	switch c.Kind {
	case "gitlab":
		size = 20
	case "gitea":
		param, most = "limit", 50
	}
	if n, _ := strconv.Atoi(query.Get(param)); n > 0 {
		size = min(n, most)
	}
	page, _ := strconv.Atoi(query.Get("page"))
	page = max(page, 1)
	h := c.w.Header()
	if c.Kind == "gitea" {
		h.Set("X-Total-Count", strconv.Itoa(len(items)))
	}
	// Gitea's list of webhooks has no Link header.
	if page*size < len(items) && !(c.Kind == "gitea" && strings.HasSuffix(c.r.URL.Path, "/hooks")) {
		query.Set("page", strconv.Itoa(page+1))
		next := url.URL{Scheme: "http", Host: c.r.Host, Path: c.r.URL.Path, RawQuery: query.Encode()}
		h.Set("Link", "<"+next.String()+`>; rel="next"`)
		if c.Kind == "gitlab" {
			h.Set("X-Next-Page", query.Get("page"))
		}
	}
	return append([]object{}, items[min((page-1)*size, len(items)):min(page*size, len(items))]...)
}

func (c *call) getGiteaVersion() { c.send(http.StatusOK, object{"version": "1.24.0"}) }
