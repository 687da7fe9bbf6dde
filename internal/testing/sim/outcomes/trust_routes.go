package outcomes

// This file lists the routes that write, and sends their requests.

import (
	"cmp"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// route is a route that a role on one repository, or a signature, is enough for.
type route struct {
	pattern string // as in api/testdata/access.txt
	weight  int    // how often the generator picks it, from 1 to maxWeight
	prepare func(*world, *action) request
}

const maxWeight = 12

// request is an HTTP request, and its effect if narwhal accepts it. observe finds the builds that it starts or cancels.
type request struct {
	path   string // by default, the route's
	id     string // replaces the route's last placeholder
	query  url.Values
	body   string
	header http.Header

	accepted  func()
	stateless bool // the route writes no state, so only its status shows that it was accepted
}

func apiRoute(pattern string) string { return strings.Replace(pattern, " ", " /api/v1", 1) }

var routes = slices.Concat(buildRoutes, adminRoutes)

// buildRoutes need the role developer or a signature.
var buildRoutes = []route{
	{"POST /hooks/github", 1, (*world).forgeWebhook},
	{"POST /hooks/gitlab", 1, (*world).forgeWebhook},
	{"POST /hooks/gitea", 1, (*world).forgeWebhook},
	{rerunRoute, 1, (*world).rerunCheck},
	{"POST /commit", 12, (*world).reportCommit},
	{apiRoute("POST /builds"), 12, (*world).startBuild},
	{apiRoute("POST /push"), 4, (*world).pushBundle},
	{apiRoute("POST /push/bases"), 1, (*world).requestBase},
	{apiRoute("POST /builds/{id}/cancel"), 2, (*world).cancelBuild},
	{apiRoute("POST /builds/{id}/retry"), 4, (*world).retryBuild},
	{apiRoute("POST /jobs/{id}/cancel"), 1, (*world).cancelJob},
	{apiRoute("POST /jobs/{id}/retry"), 2, (*world).retryJob},
	{apiRoute("POST /jobs/{id}/approve"), 3, (*world).decide},
	{apiRoute("POST /jobs/{id}/reject"), 1, (*world).decide},
	{apiRoute("POST /jobs/{id}/shell"), 12, (*world).openShell},
	{apiRoute("POST /schedules/{id}/run"), 1, (*world).selectSchedule},
	{apiRoute("DELETE /schedules"), 1, (*world).deleteSchedules},
	{apiRoute("POST /hooks/{id}/replay"), 2, (*world).replay},

	{"POST /run", 1, (*world).runForm},
	{"POST /builds/{id}/cancel", 1, (*world).selectBuild},
	{"POST /builds/{id}/retry", 1, (*world).selectBuild},
	{"POST /jobs/{id}/cancel", 1, (*world).cancelJob},
	{"POST /jobs/{id}/retry", 1, (*world).retryJob},
	{"POST /jobs/{id}/approve", 1, (*world).decide},
	{"POST /jobs/{id}/reject", 1, (*world).decide},
	{"POST /schedules/{id}/run", 1, (*world).selectSchedule},
	{"POST /deliveries/{id}/replay", 1, (*world).replay},
}

// adminRoutes need the role admin on a repository.
var adminRoutes = []route{
	{apiRoute("POST /repos"), 2, (*world).addRepo},
	{apiRoute("PATCH /repos/{repo...}"), 6, (*world).changeRepo},
	{apiRoute("DELETE /repos/{repo...}"), 1, (*world).removeRepo},
	{apiRoute("POST /repos/{repo}/clear"), 1, (*world).clearRepo},
	{apiRoute("PATCH /settings"), 6, (*world).changeSettings},
	{apiRoute("PUT /settings/{name}"), 8, (*world).putSetting},
	{apiRoute("DELETE /settings/{name}"), 1, (*world).deleteSetting},
	{apiRoute("PUT /secrets/{name}"), 1, (*world).changeSecret},
	{apiRoute("PATCH /secrets/{name}"), 1, (*world).changeSecret},
	{apiRoute("DELETE /secrets/{name}"), 1, (*world).changeSecret},
	{apiRoute("PUT /registries/{host}"), 1, (*world).changeRegistry},
	{apiRoute("DELETE /registries/{host}"), 1, (*world).changeRegistry},
	{apiRoute("PUT /environments/{name}"), 1, (*world).changeEnvironment},
	{apiRoute("DELETE /environments/{name}"), 1, (*world).changeEnvironment},
	{apiRoute("PUT /environments/{environment}/secrets/{name}"), 1, (*world).changeSecret},
	{apiRoute("PATCH /environments/{environment}/secrets/{name}"), 1, (*world).changeSecret},
	{apiRoute("DELETE /environments/{environment}/secrets/{name}"), 1, (*world).changeSecret},

	{"POST /settings/repos", 1, (*world).addRepoForm},
	{"POST /settings/repos/{repo...}", 2, (*world).settingForm},
	{"POST /settings/secrets", 1, (*world).secretForm},
	{"POST /settings/registries", 1, (*world).registryForm},
}

// personRoutes are the clusterRoutes with which a person changes their own account.
var personRoutes = splitRoutes("POST ~/sessions, POST /account, POST /account/cli/{key}")

// clusterRoutes need a role on the whole cluster, or a person's session. Narwhal must refuse them for every token.
var clusterRoutes = splitRoutes(`POST ~/repos/{repo}/rename, POST ~/sessions, POST ~/snapshot/confirm,
POST ~/nodes/{id}/drain, POST ~/nodes/{id}/resume, POST ~/nodes/{id}/crash, DELETE ~/nodes/{id}, POST ~/leave,
POST ~/history/forget-lost,
POST ~/keys/rotate, POST ~/oidc/rotate, POST ~/worker-tokens, DELETE ~/worker-tokens/{name},
POST ~/forges, PUT ~/forges/{address}, PATCH ~/forges/{address}, DELETE ~/forges/{address},
PUT ~/webhooks/{name}, DELETE ~/webhooks/{name}, POST ~/webhooks/{name}/test, POST ~/tokens, DELETE ~/tokens/{name},
PUT ~/sign-in/providers/{name}, DELETE ~/sign-in/providers/{name}, POST ~/sign-in/providers/{name}/rules,
DELETE ~/sign-in/providers/{name}/rules, POST /account, POST /account/cli/{key}, POST /nodes/{id}/drain,
POST /nodes/{id}/resume, POST /nodes/{id}/remove, POST /nodes/{id}/leave, POST /settings/cluster,
POST /settings/variables, POST /settings/tokens, POST /settings/forges, POST /settings/webhooks, POST /settings/backup,
POST /settings/keys, POST /settings/sign-in, POST /settings/sign-in-rules, POST /settings/sessions,
POST /settings/worker-tokens, POST /settings/forges/{address...}, POST /settings/groups, POST /settings/groups/{group...}`)

// splitRoutes splits a list at its commas. "~" stands for /api/v1.
func splitRoutes(list string) []string {
	return strings.Split(strings.NewReplacer("~", "/api/v1", "\n", " ").Replace(list), ", ")
}

func isRoute(do string) bool  { return strings.Contains(do, " /") }
func isReplay(do string) bool { return strings.HasSuffix(do, "/replay") }

var routeParameter = regexp.MustCompile(`\{[a-z.]+\}`)

// sender returns the actor whose credentials an action uses.
func (a *action) sender() actor {
	if a.Name == developer && (a.Do == "POST /commit" && a.repo() == appRepo || isDoctorRepo(a.Repo)) {
		return script
	}
	return a.Name
}

// request sends the request of an action.
func (w *world) request(a *action) {
	method, path, _ := strings.Cut(a.Do, " ")
	i := slices.IndexFunc(routes, func(r route) bool { return r.pattern == a.Do })
	r := request{id: nodeID, body: "{}"}
	if i >= 0 {
		r = routes[i].prepare(w, a)
	}
	path = strings.Replace(path, "{environment}", production, 1)
	r.path = routeParameter.ReplaceAllLiteralString(path, cmp.Or(r.id, "0"))
	if r.query != nil {
		r.path += "?" + r.query.Encode()
	}
	writes := w.writes
	status := w.send(a.sender(), method, r).Code
	switch wrote := w.writes > writes; {
	case w.cookies[a.sender()] != nil && slices.Contains(personRoutes, a.Do):
	case i < 0 && (wrote || status < http.StatusMultipleChoices):
		w.reach(target{name: a.Do, level: levelProtected}, a.mark(viaRules))
	case wrote, r.stateless && status < http.StatusMultipleChoices:
		w.seen[a.Do] = true
		if r.accepted != nil {
			r.accepted()
		}
	}
}
