package forgetest

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// Hook is a repository's webhook.
type Hook struct {
	ID                   int64
	Project, URL, Secret string
	Events               []string // GitLab's flags are given without "_events"
}

// Hooks returns a project's webhooks.
func (f *Forge) Hooks(project string) []Hook {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hooksOf(project)
}

func (f *Forge) hooksOf(project string) []Hook {
	return slices.DeleteFunc(slices.Clone(f.hooks), func(h Hook) bool { return h.Project != project })
}

// hookObject describes a webhook. No forge returns the secret.
func (c *call) hookObject(h Hook) object {
	if c.Kind == "gitlab" {
		hook := object{"id": h.ID, "url": h.URL}
		for _, event := range h.Events {
			hook[event+"_events"] = true
		}
		return hook
	}
	return object{"id": h.ID, "active": true, "events": h.Events, "config": object{"url": h.URL, "content_type": "json"}}
}

func (c *call) listHooks() {
	var hooks []object
	for _, h := range c.hooksOf(c.project) {
		hooks = append(hooks, c.hookObject(h))
	}
	c.send(http.StatusOK, c.page(hooks))
}

// hookRequest has the fields of all three forges.
type hookRequest struct {
	Type   string            `json:"type"`
	Active bool              `json:"active"`
	Events []string          `json:"events"`
	Config map[string]string `json:"config"`

	URL           string `json:"url"`
	Token         string `json:"token"`
	Push          bool   `json:"push_events"`
	TagPush       bool   `json:"tag_push_events"`
	MergeRequests bool   `json:"merge_requests_events"`
	Releases      bool   `json:"releases_events"`
	Issues        bool   `json:"issues_events"`
	Notes         bool   `json:"note_events"`
}

func (in *hookRequest) hook(kind string) Hook {
	if kind != "gitlab" {
		if !in.Active {
			in.Events = nil
		}
		return Hook{URL: in.Config["url"], Secret: in.Config["secret"], Events: in.Events}
	}
	h := Hook{URL: in.URL, Secret: in.Token}
	for event, on := range map[string]bool{
		"push": in.Push, "tag_push": in.TagPush, "merge_requests": in.MergeRequests,
		"releases": in.Releases, "issues": in.Issues, "note": in.Notes,
	} {
		if on {
			h.Events = append(h.Events, event)
		}
	}
	slices.Sort(h.Events)
	return h
}

func (c *call) createHook() {
	var in hookRequest
	if !c.decode(&in) {
		return
	}
	h := in.hook(c.Kind)
	sameURL := func(other Hook) bool { return other.URL == h.URL }
	switch {
	case !strings.HasPrefix(h.URL, "http"):
		c.fail(http.StatusUnprocessableEntity, "Invalid url given")
	case slices.Contains(h.Events, c.UnknownEvent):
		c.fail(http.StatusUnprocessableEntity, "Invalid event: "+c.UnknownEvent)
	case c.Kind == "gitea" && (in.Type != "gitea" || in.Config["content_type"] == ""):
		c.fail(http.StatusUnprocessableEntity, "Invalid hook type or content type")
	case c.Kind == "github" && slices.ContainsFunc(c.hooksOf(c.project), sameURL): // the others accept duplicates
		c.send(http.StatusUnprocessableEntity, object{
			"message": "Validation Failed",
			"errors":  []object{{"resource": "Hook", "code": "custom", "message": "Hook already exists on this repository"}},
		})
	default:
		c.lastHook++
		h.ID, h.Project = c.lastHook, c.project
		c.hooks = append(c.hooks, h)
		c.send(http.StatusCreated, c.hookObject(h))
	}
}

func (c *call) deleteHook() {
	i := slices.IndexFunc(c.hooks, func(h Hook) bool {
		return h.Project == c.project && strconv.FormatInt(h.ID, 10) == c.r.PathValue("id")
	})
	if i < 0 {
		c.notFound()
		return
	}
	c.hooks = slices.Delete(c.hooks, i, i+1)
	c.w.WriteHeader(http.StatusNoContent)
}
