package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/job/statustext"
	"github.com/codepr/narwhal/internal/lib/display"
)

// badgeHandler serves status badges and the CCTray feed.
type badgeHandler struct {
	*responder
	url string
}

func (h *badgeHandler) register(reg *registrar) {
	text := &huma.Schema{Type: "string"}
	branch := &huma.Param{
		Name: "branch", In: "query",
		Description: "Branch name; defaults to the default branch, then main, then master, then the most recently built branch",
		Schema:      &huma.Schema{Type: "string"},
	}
	reg.openAPI.AddOperation(&huma.Operation{
		OperationID: "badge", Method: http.MethodGet, Path: "/badges/{repo}", Tags: []string{"feeds"},
		Summary: "Get the status badge of a branch",
		Description: "The path is the repository name plus .svg, such as /badges/acme/api.svg. " +
			"The badge shows unknown if the repository does not exist or the caller cannot see it. " +
			"The token can be sent as the password in HTTP Basic authentication.",
		Parameters: []*huma.Param{
			{Name: "repo", In: "path", Required: true, Schema: &huma.Schema{Type: "string"}, Example: "acme/api.svg"},
			branch,
			{
				Name: "workflow", In: "query", Schema: text,
				Description: "File of the only workflow to show, such as ci.yml",
			},
		},
		Responses: map[string]*huma.Response{"200": {Description: "SVG image", Content: map[string]*huma.MediaType{
			"image/svg+xml": {Schema: text},
		}}},
	})
	reg.public.HandleFunc("GET /badges/{repo...}", reg.routedFunc(onReplica, h.badge))
	reg.handle(&huma.Operation{
		OperationID: "cctray", Method: http.MethodGet, Path: "/cc.xml", Tags: []string{"feeds"},
		Summary:     "Get the status of repositories as a CCTray feed",
		Description: "For CCMenu, CCTray and similar clients. The token can be sent as the password in HTTP Basic authentication.",
		Parameters:  []*huma.Param{branch},
		Responses: map[string]*huma.Response{"200": {Description: "CCTray XML feed", Content: map[string]*huma.MediaType{
			"application/xml": {Schema: text},
		}}},
	}, onReplica, h.ccTray)
}

// branchStatuses returns the status of each repository that the caller may see and that has a build that counts for a badge.
func branchStatuses(ctx context.Context, branch string) map[string]history.BranchStatus {
	all, view := make(map[string]history.BranchStatus), historyOf(ctx)
	for repo := range view.Stats(callerOf(ctx).CanSee, 1) {
		st := view.BranchStatus(repo, branch)
		if st == (history.BranchStatus{}) {
			if _, ok := view.Newest(history.Query{Repo: repo, Class: history.ClassBadge}); !ok {
				continue
			}
		}
		all[repo] = st
	}
	return all
}

// badgeText returns the text and the color of the badge.
func badgeText(s history.BranchStatus) (text, color string) {
	switch {
	case s.Build == nil && s.Running:
		return "running", "#4c6a92"
	case s.Build == nil:
		return "unknown", "#6a6a6a"
	case s.Result == fsm.Passed:
		return "passed", "#2e7d32"
	case s.Result == fsm.Canceled:
		return "canceled", "#6a6a6a"
	}
	return string(s.Result), "#b3261e"
}

func (h *badgeHandler) badge(w http.ResponseWriter, r *http.Request) {
	repo, ok := strings.CutSuffix(r.PathValue("repo"), ".svg")
	if !ok {
		problem(http.StatusNotFound, CodeNotFound,
			"the path must be a repository name plus .svg, such as /badges/acme/api.svg").write(w)
		return
	}

	var status history.BranchStatus
	branch, workflow := r.URL.Query().Get("branch"), r.URL.Query().Get("workflow")
	switch {
	case repo == "" || !callerOf(r.Context()).CanSee(repo):
	case workflow != "":
		status = historyOf(r.Context()).WorkflowStatus(repo, workflow, branch)
	default:
		status = historyOf(r.Context()).BranchStatus(repo, branch)
	}
	if p := HistoryProblem(r.Context()); p != nil {
		p.write(w)
		return
	}

	text, color := badgeText(status)
	w.Header().Set("Content-Type", "image/svg+xml")
	w.Header().Set("Cache-Control", "no-cache") // image proxies would serve a stale badge
	_, _ = w.Write(drawBadge(badgeLabel(status.Build, workflow), text, color))
}

// badgeLabel returns the name of a workflow in b. It never repeats the request's text, so a link cannot choose it.
func badgeLabel(b *fsm.Build, workflow string) string {
	const maxLabel = 40
	if b != nil && workflow != "" {
		if run, ok := b.Run(workflow); ok {
			return display.TruncateChars(statustext.WorkflowName(run), maxLabel)
		}
	}
	return "narwhal"
}

// drawBadge renders two adjacent fields as SVG. It assumes 7 pixels per letter, which is enough for every fallback
// font.
func drawBadge(label, text, color string) []byte {
	const letter, margin = 7, 12
	left, right := len(label)*letter+margin, len(text)*letter+margin // wide characters have several bytes

	var escaped strings.Builder
	_ = xml.EscapeText(&escaped, []byte(label))
	label = escaped.String()

	var b bytes.Buffer
	fmt.Fprintf(&b,
		`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="20" role="img" aria-label="%s: %s"><title>%[2]s: %[3]s</title>`, left+right, label, text)
	fmt.Fprintf(&b,
		`<rect width="%d" height="20" rx="3" fill="#3a3a3a"/><path d="M%d 0h%dq3 0 3 3v14q0 3-3 3h-%[3]dz" fill="%s"/>`,
		left+right, left, right-3, color)
	fmt.Fprintf(&b,
		`<g fill="#fff" font-family="Verdana,DejaVu Sans,sans-serif" font-size="11" text-anchor="middle"><text x="%d" y="14">%s</text><text x="%d" y="14">%s</text></g></svg>`,
		left/2, label, left+right/2, text)
	return b.Bytes()
}

// ccProject is one entry of the feed, in the CruiseControl format.
type ccProject struct {
	Name     string `xml:"name,attr"`
	Activity string `xml:"activity,attr"`
	Status   string `xml:"lastBuildStatus,attr"`
	Label    string `xml:"lastBuildLabel,attr,omitempty"`
	Time     string `xml:"lastBuildTime,attr,omitempty"`
	URL      string `xml:"webUrl,attr"`
}

func (h *badgeHandler) ccTray(w http.ResponseWriter, r *http.Request) {
	feed := struct {
		XMLName  xml.Name    `xml:"Projects"`
		Projects []ccProject `xml:"Project"`
	}{}
	statuses := branchStatuses(r.Context(), r.URL.Query().Get("branch"))
	if p := HistoryProblem(r.Context()); p != nil {
		p.write(w)
		return
	}
	s := stateOf(r.Context())
	home := s.PublicURL(fsm.Commit{}, h.url) + "/"
	for repo, st := range statuses {
		p := ccProject{Name: repo, Activity: "Sleeping", Status: "Unknown", URL: home}
		if st.Running {
			p.Activity = "Building"
		}
		if b := st.Build; b != nil {
			p.Status, p.Label = ccStatus(st.Result), fmt.Sprint(b.ID)
			p.Time = cmp.Or(b.EndedAt, b.AwaitingSince, b.CreatedAt).Format(time.RFC3339)
			p.URL = fmt.Sprintf("%s/builds/%d", s.PublicURL(b.Commit, h.url), b.ID)
		}
		feed.Projects = append(feed.Projects, p)
	}
	slices.SortFunc(feed.Projects, func(a, b ccProject) int { return strings.Compare(a.Name, b.Name) })
	text, err := xml.MarshalIndent(feed, "", "  ")
	if err != nil {
		h.writeError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/xml")
	_, _ = w.Write(append([]byte(xml.Header), text...))
}

func ccStatus(s fsm.Status) string {
	switch s {
	case fsm.Passed:
		return "Success"
	case fsm.Failed:
		return "Failure"
	case fsm.Errored:
		return "Exception"
	}
	return "Unknown"
}
