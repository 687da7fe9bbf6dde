package web

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"log/slog"
	"net/http"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

//go:embed pages/*.html
var pageFiles embed.FS

// prefix is where the API is.
const prefix = "/api/v1"

// Pages are a node's.
type Pages struct {
	api    *api.Server
	log    *slog.Logger
	parsed map[string]*template.Template // by the name of their file
	assets assets
}

// New has the API of a node show pages.
func New(server *api.Server, log *slog.Logger) error {
	files, err := readAssets()
	if err != nil {
		return err
	}
	p := &Pages{api: server, log: log, assets: files}
	if p.parsed, err = parse(files); err != nil {
		return err
	}
	server.Show(p, files)
	server.Page("GET /{$}", withGzip(p.builds))
	server.Page("GET /builds/{id}", withGzip(p.build))
	server.Page("GET /jobs/{id}/log", withGzip(p.jobLog))
	server.Page("GET /jobs/{id}/log/heads", withGzip(p.logHeads))
	server.Page("GET /jobs/{id}/log/lines", withGzip(p.logLines))
	server.Page("GET /jobs/{id}/artifacts", withGzip(p.artifacts))
	server.Page("GET /repos", withGzip(p.repos))
	server.Page("GET /repos/{repo...}", withGzip(p.repo))
	server.Page("GET /nodes", withGzip(p.cluster))
	server.Page("GET /events", withGzip(p.events))
	server.Page("GET /api", withGzip(p.apiExplorer))
	p.registerForms()
	return nil
}

func parse(a assets) (map[string]*template.Template, error) {
	out := make(map[string]*template.Template)
	funcs := template.FuncMap{
		"short":     func(sha string) string { return sha[:min(len(sha), 10)] },
		"time":      timeTag,
		"mark":      statusIcon,
		"asset":     a.url,
		"size":      formatBytes,
		"artifacts": artifactURL,
		"decision": func(job fsm.JobID, attempt int, step string) approvalTarget {
			return approvalTarget{job, attempt, step}
		},
		"took":      elapsed,
		"approval":  func(job fsm.JobID, step string) string { return fsm.Approval(job.String(), step) },
		"repo":      repoURL,
		"span":      formatDuration,
		"clock":     clockTag,
		"did":       describeAction,
		"delivered": deliveryStatus,
		"linked":    func(url, text string) link { return link{url, text} },
		"copy":      func(id, label, value string) copyField { return copyField{id, label, value} },
	}
	for _, name := range []string{"builds", "build", "log", "artifacts", "repos", "repo", "cluster", "events", "api", "login", "problem"} {
		t, err := template.New("layout.html").Funcs(funcs).ParseFS(pageFiles, "pages/layout.html", "pages/"+name+".html")
		if err != nil {
			return nil, fmt.Errorf("parse page %s: %w", name, err)
		}
		out[name] = t
	}
	return out, nil
}

// rights are what who looks at a page may do: it has no button that would be refused.
type permissions struct {
	SignedIn      bool // they have signed in
	Read          bool // all that builds have: what they left, and why they wait
	Build         bool // start, cancel and approve builds
	ViewCluster   bool // the cluster
	ManageCluster bool // drain nodes, and read who did what
}

func permissionsOf(r *http.Request) permissions {
	return permissions{
		SignedIn: api.May(r.Context(), "POST /logout"), Read: api.May(r.Context(), "GET "+prefix+"/jobs/{id}/why"), Build: api.May(r.Context(), "POST "+prefix+"/builds/{id}/cancel"),
		ViewCluster: api.May(r.Context(), "GET "+prefix+"/nodes"), ManageCluster: api.May(r.Context(), "POST "+prefix+"/nodes/{id}/drain"),
	}
}

// page shows a page as it is for who asks for it. Its policy lets it reach the nodes that
// it names, and nobody else.
func (p *Pages) page(w http.ResponseWriter, r *http.Request, name, title string, data any) {
	failover := p.api.Onward(r)
	if len(failover.Nodes) > 0 {
		policy := w.Header().Get("Content-Security-Policy")
		w.Header().Set("Content-Security-Policy", strings.Replace(policy, "connect-src 'self'", "connect-src 'self' "+strings.Join(failover.Nodes, " "), 1))
	}
	p.render(w, http.StatusOK, name, title, viewer{permissionsOf(r), failover, api.Back(r)}, data)
}

// viewer is what a page knows of who looks at it.
type viewer struct {
	Can      permissions
	Failover api.Onward
	Back     string // to this page, after signing in
}

// show renders a page whole before it sends any of it.
func (p *Pages) render(w http.ResponseWriter, status int, name, title string, v viewer, data any) {
	var buf bytes.Buffer
	err := p.parsed[name].Execute(&buf, struct {
		Title string
		Page  string
		viewer
		Data any
	}{title, name, v, data})
	if err != nil {
		p.log.Error("render page", "page", name, "err", err)
		http.Error(w, "an error inside narwhal: its log has it", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write(buf.Bytes()) // the client has gone: there is nobody to tell
}

// showPart renders a part of a page, which a script puts in the place of the old one.
func (p *Pages) renderPart(w http.ResponseWriter, name, part string, data any) {
	var buf bytes.Buffer
	if err := p.parsed[name].ExecuteTemplate(&buf, part, data); err != nil {
		p.log.Error("render part of page", "page", name, "part", part, "err", err)
		http.Error(w, "an error inside narwhal: its log has it", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = w.Write(buf.Bytes()) // the client has gone: there is nobody to tell
}

// Problem implements api.Pages.
func (p *Pages) Problem(w http.ResponseWriter, r *http.Request, problem *api.Problem) {
	p.render(w, problem.Status, "problem", problem.Title, viewer{Can: permissionsOf(r), Back: api.Back(r)}, problem)
}

// fail shows what the API has refused.
func (p *Pages) fail(w http.ResponseWriter, r *http.Request, err error) {
	var problem *api.Problem
	if !errors.As(err, &problem) {
		p.log.Error("answer page", "err", err)
		problem = newProblem(http.StatusInternalServerError, api.CodeInternal, "an error inside narwhal: its log has it")
	}
	p.Problem(w, r, problem)
}

func newProblem(status int, code, format string, args ...any) *api.Problem {
	return &api.Problem{Title: http.StatusText(status), Status: status, Code: code, Detail: fmt.Sprintf(format, args...)}
}

// SignIn implements api.Pages.
func (p *Pages) SignIn(w http.ResponseWriter, status int, form api.SignIn) {
	p.render(w, status, "login", "Sign in", viewer{}, form)
}
