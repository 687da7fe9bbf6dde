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
	server.Page("GET /{$}", squeezed(p.builds))
	server.Page("GET /builds/{id}", squeezed(p.build))
	server.Page("GET /jobs/{id}/log", squeezed(p.jobLog))
	server.Page("GET /jobs/{id}/log/heads", squeezed(p.logHeads))
	server.Page("GET /jobs/{id}/log/lines", squeezed(p.moreLines))
	server.Page("GET /jobs/{id}/artifacts", squeezed(p.artifacts))
	server.Page("GET /repos", squeezed(p.repos))
	server.Page("GET /repos/{repo...}", squeezed(p.repo))
	server.Page("GET /nodes", squeezed(p.cluster))
	server.Page("GET /events", squeezed(p.events))
	server.Page("GET /api", squeezed(p.tryAPI))
	p.forms()
	return nil
}

func parse(a assets) (map[string]*template.Template, error) {
	out := make(map[string]*template.Template)
	funcs := template.FuncMap{
		"short":     func(sha string) string { return sha[:min(len(sha), 10)] },
		"time":      timeMark,
		"mark":      mark,
		"asset":     a.url,
		"size":      size,
		"artifacts": artifactURL,
		"decision":  func(job fsm.JobID, attempt int, step string) decision { return decision{job, attempt, step} },
		"took":      took,
		"approval":  func(job fsm.JobID, step string) string { return fsm.Approval(job.String(), step) },
		"repo":      repoURL,
		"span":      span,
		"clock":     clockMark,
		"did":       did,
		"delivered": delivered,
		"linked":    func(url, text string) link { return link{url, text} },
		"copy":      func(id, label, value string) copied { return copied{id, label, value} },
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
type rights struct {
	Known   bool // they have signed in
	Read    bool // all that builds have: what they left, and why they wait
	Build   bool // start, cancel and approve builds
	See     bool // the cluster
	Cluster bool // drain nodes, and read who did what
}

func rightsOf(r *http.Request) rights {
	return rights{
		Known: api.May(r.Context(), "POST /logout"), Read: api.May(r.Context(), "GET "+prefix+"/jobs/{id}/why"), Build: api.May(r.Context(), "POST "+prefix+"/builds/{id}/cancel"),
		See: api.May(r.Context(), "GET "+prefix+"/nodes"), Cluster: api.May(r.Context(), "POST "+prefix+"/nodes/{id}/drain"),
	}
}

// page shows a page as it is for who asks for it. Its policy lets it reach the nodes that
// it names, and nobody else.
func (p *Pages) page(w http.ResponseWriter, r *http.Request, name, title string, data any) {
	onward := p.api.Onward(r)
	if len(onward.Nodes) > 0 {
		policy := w.Header().Get("Content-Security-Policy")
		w.Header().Set("Content-Security-Policy", strings.Replace(policy, "connect-src 'self'", "connect-src 'self' "+strings.Join(onward.Nodes, " "), 1))
	}
	p.show(w, http.StatusOK, name, title, viewer{rightsOf(r), onward, api.Back(r)}, data)
}

// viewer is what a page knows of who looks at it.
type viewer struct {
	Can    rights
	Onward api.Onward
	Back   string // to this page, after signing in
}

// show renders a page whole before it sends any of it.
func (p *Pages) show(w http.ResponseWriter, status int, name, title string, by viewer, data any) {
	var buf bytes.Buffer
	err := p.parsed[name].Execute(&buf, struct {
		Title string
		Page  string
		viewer
		Data any
	}{title, name, by, data})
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
func (p *Pages) showPart(w http.ResponseWriter, name, part string, data any) {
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
	p.show(w, problem.Status, "problem", problem.Title, viewer{Can: rightsOf(r), Back: api.Back(r)}, problem)
}

// fail shows what the API has refused.
func (p *Pages) fail(w http.ResponseWriter, r *http.Request, err error) {
	var problem *api.Problem
	if !errors.As(err, &problem) {
		p.log.Error("answer page", "err", err)
		problem = wrong(http.StatusInternalServerError, api.CodeInternal, "an error inside narwhal: its log has it")
	}
	p.Problem(w, r, problem)
}

func wrong(status int, code, format string, args ...any) *api.Problem {
	return &api.Problem{Title: http.StatusText(status), Status: status, Code: code, Detail: fmt.Sprintf(format, args...)}
}

// SignIn implements api.Pages.
func (p *Pages) SignIn(w http.ResponseWriter, status int, ask api.SignIn) {
	p.show(w, status, "login", "Sign in", viewer{}, ask)
}
