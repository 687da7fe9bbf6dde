package web

import (
	"bytes"
	"crypto/rand"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"io/fs"
	"log/slog"
	"net/http"
	"path"
	"strings"
	"sync"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
	"github.com/codepr/narwhal/internal/lib/display"
)

//go:embed pages
var pageFiles embed.FS

const (
	layoutFile   = "pages/layout.html"
	layoutSuffix = "/layout" // follows a page's name in the name of the template that renders it
)

// prefix is the base path of the API.
const prefix = "/api/v1"

// Pages serves the web UI of one node.
type Pages struct {
	api    *api.Server
	log    *slog.Logger
	parsed *template.Template
	assets assets
}

// embeddedPages reads the assets and parses the templates. All nodes in a process share the result.
var embeddedPages = sync.OnceValues(func() (Pages, error) {
	files, err := readAssets()
	if err != nil {
		return Pages{}, err
	}
	parsed, err := parseTemplates(files)
	return Pages{parsed: parsed, assets: files}, err
})

// New registers the web UI's pages with a node's API server.
func New(server *api.Server, log *slog.Logger) error {
	embedded, err := embeddedPages()
	if err != nil {
		return err
	}
	p := &Pages{api: server, log: log, parsed: embedded.parsed, assets: embedded.assets}
	compress, err := newGzipMiddleware()
	if err != nil {
		return err
	}
	withGzip := func(page http.HandlerFunc) http.HandlerFunc { return compress(page) }
	server.SetPages(p, p.assets)
	server.HandlePage("GET /{$}", withGzip(p.builds))
	server.HandlePage("GET /builds/{id}", withGzip(p.build))
	server.HandlePage("GET /builds/{id}/pipeline", withGzip(p.pipelineFile))
	server.HandlePage("GET /jobs/{id}/log", withGzip(p.jobLog))
	server.HandlePage("GET /jobs/{id}/log/heads", withGzip(p.logHeaders))
	server.HandlePage("GET /jobs/{id}/log/lines", withGzip(p.logLines))
	server.HandlePage("GET /jobs/{id}/artifacts", withGzip(p.artifacts))
	server.HandlePage("GET /repos", withGzip(p.repos))
	server.HandlePage("GET /repos/{repo...}", withGzip(p.repo))
	server.HandlePage("GET "+approvalsPath, withGzip(p.approvals))
	server.HandlePage("GET /nodes", withGzip(p.cluster))
	server.HandlePage("GET /nodes/{id}/remove", withGzip(p.nodeRemoval))
	server.HandleNodePage("GET /nodes/{id}/leave", p.nodeLeave)
	server.HandleNodePage("POST /nodes/{id}/leave", p.leave)
	server.HandlePage("GET /doctor", withGzip(p.healthChecks))
	server.HandlePage("GET /events", withGzip(p.events))
	server.HandlePage("GET /api", withGzip(p.apiExplorer))
	server.HandlePage("GET /run", withGzip(p.runForm))
	server.HandlePage("POST /run", p.submitRunForm)
	p.registerForms()
	p.registerSettings(withGzip)
	return nil
}

// parseTemplates parses the parts, which every page can use, and each page with a copy of the layout. They form one
// set, because a set for each page would hold its own copy of all parts.
func parseTemplates(a assets) (*template.Template, error) {
	funcs := template.FuncMap{
		"short":     func(sha string) string { return sha[:min(len(sha), 10)] },
		"time":      timeTag,
		"icon":      statusIcon,
		"asset":     a.url,
		"size":      display.Bytes,
		"cores":     formatCores,
		"artifacts": artifactURL,
		"decision": func(job fsm.JobID, attempt int, step string) approvalTarget {
			return approvalTarget{Job: job, Attempt: attempt, Step: step}
		},
		"formKey":        rand.Text, // an idempotency key, so that a double click starts one build
		"elapsed":        elapsed,
		"approval":       func(job fsm.JobID, step string) string { return fsm.ApproveCommand(job.String(), step) },
		"repoSettings":   repoSettingsURL,
		"refName":        refName,
		"repo":           repoURL,
		"testURL":        testURL,
		"duration":       formatDuration,
		"clock":          clockTag,
		"action":         describeAction,
		"deliveryStatus": deliveryStatus,
		"outageText":     func() string { return statustext.Outage },
		"statusText":     statustext.Of,
		"statusDetail":   statustext.Detail,
		"buildTitle":     statustext.BuildTitle,
		"eventName":      eventName,
		"hasPrefix":      strings.HasPrefix,
		"linked":         func(url, text string) link { return link{url, text} },
		"copy":           func(id, label, value string) copyField { return copyField{id, label, value} },
	}
	set, err := template.New("").Funcs(funcs).ParseFS(pageFiles, "pages/parts/*.html")
	if err != nil {
		return nil, fmt.Errorf("parse the parts: %w", err)
	}
	files, _ := fs.Glob(pageFiles, "pages/*.html") // fails only for a malformed pattern
	for _, file := range files {
		if file == layoutFile {
			continue
		}
		if err := parsePage(set, file); err != nil {
			return nil, fmt.Errorf("parse %s: %w", file, err)
		}
	}
	return set, nil
}

// parsePage adds a page and its layout to set. Every page defines the layout's blocks, so their names get the page's
// as a prefix. All other names must be unique among the files.
func parsePage(set *template.Template, file string) error {
	name := strings.TrimSuffix(path.Base(file), ".html")
	blocks := strings.NewReplacer(
		`template "content"`, `template "`+name+`/content"`, `define "content"`, `define "`+name+`/content"`,
		`block "scripts"`, `block "`+name+`/scripts"`, `define "scripts"`, `define "`+name+`/scripts"`)
	for _, source := range []struct{ name, file string }{{name + layoutSuffix, layoutFile}, {file, file}} {
		text, err := pageFiles.ReadFile(source.file)
		if err != nil {
			return err
		}
		if _, err := set.New(source.name).Parse(blocks.Replace(string(text))); err != nil {
			return err
		}
	}
	return nil
}

// permissions are what the current user may do. Pages hide buttons that the API would reject.
type permissions struct {
	SignedIn      bool
	Person        string // the name of a person who signed in through a provider
	Read          bool   // read build details, such as artifacts and wait reasons
	Build         bool   // start, cancel and approve builds
	ViewCluster   bool   // see the nodes
	AddRepo       bool
	ViewSettings  bool // open the Settings area
	ManageCluster bool // drain nodes and read the audit log
	Approve       bool // open the list of approvals

	request *http.Request // for ApprovalCount, which only the header needs
}

func permissionsOf(r *http.Request) permissions {
	person := ""
	if caller := api.CallerOf(r.Context()); caller.IsPerson() {
		person = caller.Name
	}
	return permissions{
		Person:        person,
		SignedIn:      api.Allowed(r.Context(), "POST /logout"),
		Read:          api.AllowedHere(r, "GET "+prefix+"/jobs/{id}/why"),
		Build:         api.AllowedHere(r, "POST "+prefix+"/builds/{id}/cancel"),
		ViewCluster:   api.Allowed(r.Context(), "GET "+prefix+"/nodes"),
		AddRepo:       api.Allowed(r.Context(), "POST "+prefix+"/repos"),
		ViewSettings:  api.Allowed(r.Context(), "GET /settings"),
		ManageCluster: api.Allowed(r.Context(), "POST "+prefix+"/nodes/{id}/drain"),
		Approve:       api.Allowed(r.Context(), "GET "+approvalsPath),
		request:       r,
	}
}

// page renders a page for the requesting user. It extends the Content-Security-Policy so that the page can connect
// to its failover nodes, and to no other host.
func (p *Pages) page(w http.ResponseWriter, r *http.Request, name, title string, data any) {
	if problem := api.HistoryProblem(r.Context()); problem != nil {
		p.Problem(w, r, problem)
		return
	}
	failover := p.api.PageFailover(r)
	if len(failover.Nodes) > 0 {
		policy := w.Header().Get("Content-Security-Policy")
		w.Header().Set("Content-Security-Policy",
			strings.Replace(policy, "connect-src 'self'", "connect-src 'self' "+strings.Join(failover.Nodes, " "), 1))
	}
	p.render(w, http.StatusOK, name, title, viewer{permissionsOf(r), failover, api.ReturnPath(r)}, data)
}

// viewer is the per-user data that every page gets.
type viewer struct {
	Can      permissions
	Failover api.PageFailover
	Back     string // URL to return to after signing in
}

// render buffers the whole page before sending it, so that a template error can't produce a partial page.
func (p *Pages) render(w http.ResponseWriter, status int, name, title string, v viewer, data any) {
	var buf bytes.Buffer
	err := p.parsed.ExecuteTemplate(&buf, name+layoutSuffix, struct {
		Title string
		Page  string
		viewer
		Data any
	}{title, name, v, data})
	if err != nil {
		p.log.Error("render page", "page", name, "error", err)
		http.Error(w, "internal error; see the node's log", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write(replaceBidiControls(buf.Bytes())) // fails only if the client disconnected
}

// renderPart renders a page fragment, which a script swaps in for the old one.
func (p *Pages) renderPart(w http.ResponseWriter, part string, data any) {
	var buf bytes.Buffer
	if err := p.parsed.ExecuteTemplate(&buf, part, data); err != nil {
		p.log.Error("render page fragment", "part", part, "error", err)
		http.Error(w, "internal error; see the node's log", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = w.Write(replaceBidiControls(buf.Bytes())) // fails only if the client disconnected
}

// Problem implements api.Pages.
func (p *Pages) Problem(w http.ResponseWriter, r *http.Request, problem *api.Problem) {
	p.render(w, problem.Status, "problem", problem.Title, viewer{Can: permissionsOf(r), Back: api.ReturnPath(r)}, problem)
}

// fail renders an API error as a page.
func (p *Pages) fail(w http.ResponseWriter, r *http.Request, err error) {
	var problem *api.Problem
	if !errors.As(err, &problem) {
		p.log.Error("serve page", "error", err)
		problem = newProblem(http.StatusInternalServerError, api.CodeInternal, "internal error; see the node's log")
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
