package web

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
)

// tab loads a page. If its panels have tabs, it keeps the panels of one: the tab that has the form formID, or else the
// one in the query, or else the first. A link or a form that names no tab therefore works too.
func (load settingsLoader) tab(u *userAPI, formID string) (*settingsPage, error) {
	v, err := load(u)
	if err != nil {
		return nil, err
	}
	v.Path = cmp.Or(v.Path, u.request.URL.EscapedPath())
	if len(v.Panels) == 0 || v.Panels[0].Tab == "" {
		return v, nil
	}
	i := slices.IndexFunc(v.Panels, func(pn *panel) bool { return pn.findForm(formID) != nil })
	id := u.request.URL.Query().Get("tab")
	if i < 0 {
		i = slices.IndexFunc(v.Panels, func(pn *panel) bool { return id == "" || slug(pn.Tab) == id })
	}
	if i < 0 {
		return nil, newProblem(http.StatusNotFound, api.CodeNotFound, "unknown tab %.40q; open %s to see the tabs", id, v.Path)
	}
	for _, pn := range v.Panels {
		v.Tabs = append(v.Tabs, link{tabURL(v.Path, pn.Tab), pn.Tab})
	}
	current := v.Panels[i].Tab
	v.Tabs, v.Path = slices.Compact(v.Tabs), tabURL(v.Path, current)
	v.Panels = slices.DeleteFunc(v.Panels, func(pn *panel) bool { return pn.Tab != current })
	return v, nil
}

// withOwnTabs gives each panel that has no tab one with its title.
func withOwnTabs(panels []*panel) []*panel {
	for _, pn := range panels {
		pn.Tab = cmp.Or(pn.Tab, pn.Title)
	}
	return panels
}

// tabURL returns the URL of the tab with the given title.
func tabURL(path, title string) string { return path + "?tab=" + slug(title) }

// slug returns the ID for a title.
func slug(title string) string { return strings.ReplaceAll(strings.ToLower(title), " ", "-") }

// withQuery adds parameters to a URL that may already have some.
func withQuery(target string, query url.Values) string {
	if strings.Contains(target, "?") {
		return target + "&" + query.Encode()
	}
	return target + "?" + query.Encode()
}
