package web

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/job/statustext"
	"github.com/codepr/narwhal/internal/settings"
)

const checklistTab = "Checklist"

func checklistURL(repo string) string { return tabURL(repoSettingsURL(repo), checklistTab) }

func readChecklist(u *userAPI, repo string) (list api.Checklist, err error) {
	query := url.Values{"repo": {repo}, "index": {strconv.FormatUint(u.index, 10)}}
	_, err = u.pages.api.Do(u.request, api.Call{Method: http.MethodGet, Path: prefix + "/checklist?" + query.Encode()}, &list)
	return list, err
}

// checklistTabPanels plans the repository only if the request is for that tab.
func checklistTabPanels(u *userAPI, repo string) []*panel {
	if u.request.URL.Query().Get("tab") != slug(checklistTab) {
		return []*panel{{Tab: checklistTab}}
	}

	list, err := readChecklist(u, repo)
	return checklistPanels(u, repo, list, err)
}

// checklistPanels shows the results of readChecklist.
func checklistPanels(u *userAPI, repo string, list api.Checklist, err error) []*panel {
	todo := &panel{ID: "checklist", Title: "To do", Tab: checklistTab, Empty: "Nothing is missing."}
	todo.Links = []link{{checklistURL(repo), "Check again"}}
	if err != nil {
		todo.Empty = "There is no checklist: " + err.Error()
		return []*panel{todo}
	}

	todo.Intro = fmt.Sprintf("The files of %s at %.10s were planned for each of their events. No step has run.",
		strings.TrimPrefix(list.Ref, "refs/heads/"), list.SHA)
	for i, item := range list.Items {
		todo.Rows = append(todo.Rows, checklistRow(u, list.Repo, item, i))
	}

	runs := &panel{ID: "runs-here", Title: "Runs here", Tab: checklistTab, Empty: "Nothing."}
	stays := &panel{ID: "stays", Title: "Stays at the forge", Tab: checklistTab, Empty: "Nothing."}
	for _, f := range list.Files {
		if len(f.Jobs) > 0 {
			lines := []string{"On: " + strings.Join(f.Events, ", "), "Jobs: " + statustext.Jobs(f.Jobs)}
			runs.Rows = append(runs.Rows, row{Name: f.Path, Lines: lines})
		}
		if len(f.NotRun) > 0 {
			stays.Rows = append(stays.Rows, row{Name: f.Path, Lines: f.NotRun})
		}
	}
	return []*panel{todo, runs, stays}
}

func checklistRow(u *userAPI, repo string, item api.ChecklistItem, index int) row {
	r := row{Name: item.Kind, Value: item.Name, Status: new(resultLabels[item.Result]), Lines: []string{item.Message}}
	if len(item.Jobs) > 0 {
		r.Help = "For " + statustext.Jobs(item.Jobs)
	}
	if item.Command != "" {
		r.Command = &copyField{fmt.Sprint("command-", index), "Command for " + item.Name, item.Command}
	}

	button := map[string]string{settings.Workflows: "Turn on workflows", settings.Enabled: "Enable builds"}[item.Name]
	if item.Kind == "setting" && button != "" {
		change := api.RepoChange{RepoOptions: api.RepoOptions{Settings: map[string]string{item.Name: "true"}}}
		r.Command = nil
		r.Buttons = []*form{{
			ID: "turn-on-" + item.Name, Button: button, Target: "of " + repo,
			submit: func(values) (outcome, error) { return changeRepo(u, repo, change) },
		}}
	}
	return r
}
