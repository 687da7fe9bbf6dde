package api

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
)

// settingHandler serves the settings of the cluster, of groups and of repositories.
type settingHandler struct {
	sealer   Sealer
	proposer *proposer
	flags    settingFlags
}

func (h *settingHandler) register(reg *registrar) {
	tags := []string{"settings"}
	const permissions = "The cluster's settings require a token for all repositories. A token that is limited to " +
		"repositories can change only their settings, and can only tighten the restricted ones."
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-settings", Method: http.MethodGet, Path: prefix + "/settings", Tags: tags,
		Summary:     "List the effective settings and variables, with the source of each",
		Description: "The values of secret settings are never returned.", Middlewares: reg.withETag(fromStateAndNode),
	}, h.list)
	huma.Register(reg.api, huma.Operation{
		OperationID: "show-setting", Method: http.MethodGet, Path: prefix + "/settings/{name}", Tags: tags,
		Summary: "Get one effective setting or variable", Middlewares: reg.withETag(fromStateAndNode),
	}, h.show)
	huma.Register(reg.api, huma.Operation{
		OperationID: "change-settings", Method: http.MethodPatch, Path: prefix + "/settings", Tags: tags,
		Summary: "Set and unset several settings atomically", Description: permissions,
		DefaultStatus: http.StatusNoContent, Middlewares: reg.routed(leaderWrite),
		MaxBodyBytes: maxBody, BodyReadTimeout: bodyTimeout,
	}, h.change)
	huma.Register(reg.api, huma.Operation{
		OperationID: "set-setting", Method: http.MethodPut, Path: prefix + "/settings/{name}", Tags: tags,
		Summary: "Set a setting or variable", Description: permissions,
		DefaultStatus: http.StatusNoContent, Middlewares: reg.routed(leaderWrite),
		MaxBodyBytes: maxBody, BodyReadTimeout: bodyTimeout,
	}, h.set)
	huma.Register(reg.api, huma.Operation{
		OperationID: "unset-setting", Method: http.MethodDelete, Path: prefix + "/settings/{name}", Tags: tags,
		Summary:       "Unset a setting or variable",
		Description:   "The inherited value applies again. It is not an error if the setting is not set.",
		DefaultStatus: http.StatusNoContent, Middlewares: reg.routed(leaderWrite),
	}, h.unset)
}

// SettingScopeInput holds the scope of a setting.
type SettingScopeInput struct {
	Repo string `query:"repo" maxLength:"1024" doc:"A repository, or a group such as acme/**; empty for the cluster"`
}

// SettingList holds the settings of one scope.
type SettingList struct {
	Repo     string    `json:"repo,omitempty" doc:"The repository or group; absent for the cluster"`
	Settings []Setting `json:"settings" doc:"The settings in the order of the manual, then the variables by name"`
}

func (h *settingHandler) list(ctx context.Context, in *struct {
	ReadInput
	SettingScopeInput
},
) (*struct{ Body SettingList }, error) {
	if err := checkSettingScope(ctx, in.Repo); err != nil {
		return nil, err
	}
	list := SettingList{Repo: in.Repo, Settings: h.flags.describeAll(stateOf(ctx), in.Repo)}
	return &struct{ Body SettingList }{list}, nil
}

func (h *settingHandler) show(ctx context.Context, in *struct {
	ReadInput
	SettingScopeInput
	Name string `path:"name"`
},
) (*struct{ Body Setting }, error) {
	if err := checkSettingScope(ctx, in.Repo); err != nil {
		return nil, err
	}
	d, err := settings.Find(in.Name)
	if err != nil {
		return nil, problem(http.StatusNotFound, CodeNotFound, "%s", err)
	}
	if err := d.CheckScope(in.Repo); err != nil && d.Scope == settings.RepoOnly {
		return nil, invalidSetting(err)
	}
	return &struct{ Body Setting }{h.flags.describe(stateOf(ctx), in.Repo, d)}, nil
}

func (h *settingHandler) change(ctx context.Context, in *struct {
	SettingScopeInput
	Body SettingChanges
},
) (*indexOutput, error) {
	return h.apply(ctx, in.Repo, in.Body)
}

func (h *settingHandler) set(ctx context.Context, in *struct {
	SettingScopeInput
	Name string `path:"name"`
	Body struct {
		Value string `json:"value" doc:"The value as text; separate the entries of a list by commas"`
	}
},
) (*indexOutput, error) {
	return h.apply(ctx, in.Repo, SettingChanges{Set: map[string]string{in.Name: in.Body.Value}})
}

func (h *settingHandler) unset(ctx context.Context, in *struct {
	SettingScopeInput
	Name string `path:"name"`
},
) (*indexOutput, error) {
	return h.apply(ctx, in.Repo, SettingChanges{Unset: []string{in.Name}})
}

func (h *settingHandler) apply(ctx context.Context, repo string, changes SettingChanges) (*indexOutput, error) {
	command, err := prepareSettings(ctx, h.sealer, repo, changes)
	if err == nil {
		err = checkAllUsable(ctx, repo, slices.Sorted(maps.Keys(changes.Set)))
	}
	if err != nil {
		return nil, err
	}
	return h.proposer.change(ctx, fsm.Command{ChangeSettings: command})
}
