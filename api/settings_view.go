package api

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
)

// Setting is the definition of a setting or variable, with the value that applies in one scope.
type Setting struct {
	Name       string `json:"name" doc:"A variable is named var.NAME"`
	Summary    string `json:"summary"`
	Kind       string `json:"kind" enum:"text,file,list,bool,choice,number,duration" doc:"A file can have several lines; a list is separated by commas"`
	Scope      string `json:"scope" enum:"cluster,repo,any" doc:"Where the setting can be set"`
	Secret     bool   `json:"secret" doc:"True if the value is stored encrypted and never returned"`
	Restricted bool   `json:"restricted" doc:"True if a token that is limited to repositories can only tighten the setting"`
	Default    string `json:"default,omitempty"`

	Choices []string `json:"choices,omitempty" doc:"The valid values, if the kind is choice"`

	Value     string    `json:"value" doc:"The effective value; empty if it is secret"`
	HasValue  bool      `json:"has_value" doc:"True if there is an effective value, even a secret or empty one"`
	Source    string    `json:"source" enum:"repository,group,cluster,flag,default" doc:"Where the value comes from; a flag is that of the responding node"`
	From      string    `json:"from,omitempty" doc:"The repository or group, if that is the source"`
	Own       bool      `json:"own" doc:"True if the value is stored in the requested scope, so that it can be unset there"`
	By        string    `json:"by,omitempty" doc:"Who stored the value"`
	At        time.Time `json:"at,omitzero" doc:"When the value was stored"`
	Overrides []string  `json:"overrides,omitempty" doc:"In the list for the cluster: the repositories and groups that have their own value"`
}

// Values of Setting.Source.
const (
	SourceRepository = "repository"
	SourceGroup      = "group"
	SourceCluster    = "cluster"
	SourceFlag       = "flag"
	SourceDefault    = "default"
)

// settingFlags holds the flags of this node that apply while a setting is unset.
type settingFlags struct {
	values         map[string]string // by setting name
	publicRead     []string
	secretPatterns []string
}

func (c Config) settingFlags() settingFlags {
	values := map[string]string{settings.BuildForks: strconv.FormatBool(c.Jobs.Forks)}
	if c.Jobs.DefaultImage != "" {
		values[settings.DefaultImage] = c.Jobs.DefaultImage
	}
	maps.Copy(values, c.Flags)
	return settingFlags{values: values, publicRead: c.PublicRead, secretPatterns: c.WebhookSecretPatterns}
}

// value returns the value that the flags give a setting in a scope.
func (f settingFlags) value(repo, name string) (string, bool) {
	if name != settings.PublicRead || len(f.publicRead) == 0 {
		value, ok := f.values[name]
		return value, ok
	}
	public := fsm.Covers(f.publicRead, repo)
	if repo == "" && !public {
		return strings.Join(f.publicRead, ","), true
	}
	return strconv.FormatBool(public), true
}

// hasOwnSecret reports whether the flags give a repository a webhook secret, which overrides that of the cluster.
func (f settingFlags) hasOwnSecret(repo string) bool {
	return repo != "" && slices.ContainsFunc(f.secretPatterns, func(pattern string) bool {
		return fsm.MatchRepo(strings.ToLower(pattern), strings.ToLower(repo))
	})
}

// describe returns a setting with the value that applies to a repository or group, or to the cluster if repo is empty.
func (f settingFlags) describe(state *fsm.State, repo string, d settings.Definition) Setting {
	d.Default = settings.For(state, repo).Default(d)
	v := Setting{
		Name: d.Name, Summary: d.Summary, Kind: string(d.Kind), Scope: string(d.Scope), Secret: d.Secret,
		Restricted: d.Restricted, Default: d.Default, Value: d.Default, HasValue: d.Default != "", Source: SourceDefault,
		Choices: d.Choices(),
	}
	stored, isStored := state.Setting(repo, d.Name)
	f.publicRead = state.RenamedPublicRead().Resolve(f.publicRead)
	flag, hasFlag := f.value(repo, d.Name)
	switch {
	case d.Name == settings.WebhookSecret && f.hasOwnSecret(repo) && (!isStored || stored.Repo == ""):
		v.HasValue, v.Source = true, SourceFlag
	case isStored:
		v.Value, v.HasValue, v.Source, v.From = stored.Value, true, sourceOf(stored), stored.Repo
		v.Own, v.By, v.At = stored.Repo == repo, stored.By, stored.At
	case hasFlag && (d.Secret || flag != d.Default):
		v.Value, v.HasValue, v.Source = flag, true, SourceFlag
	}
	return v
}

func sourceOf(s *fsm.Setting) string {
	switch {
	case s.Repo == "":
		return SourceCluster
	case fsm.IsGroup(s.Repo):
		return SourceGroup
	}
	return SourceRepository
}

// describeAll is like describe, for all settings and variables of a scope.
func (f settingFlags) describeAll(state *fsm.State, repo string) []Setting {
	definitions := slices.DeleteFunc(settings.Catalog(), func(d settings.Definition) bool {
		return d.Scope == settings.RepoOnly && d.CheckScope(repo) != nil
	})
	for _, name := range slices.Sorted(maps.Keys(state.Variables(repo))) {
		d, _ := settings.Lookup(settings.VariablePrefix + name)
		definitions = append(definitions, d)
	}
	overrides := make(map[string][]string)
	if repo == "" {
		for s := range state.Settings() {
			if s.Repo != "" {
				overrides[s.Name] = append(overrides[s.Name], s.Repo)
			}
		}
	}
	all := make([]Setting, len(definitions))
	for i, d := range definitions {
		all[i] = f.describe(state, repo, d)
		all[i].Overrides = overrides[d.Name]
	}
	return all
}

// jobSettings returns the effective job settings of the cluster.
func (f settingFlags) jobSettings(state *fsm.State) JobSettings {
	effective := func(name string) string {
		d, _ := settings.Lookup(name)
		return f.describe(state, "", d).Value
	}
	return JobSettings{
		DefaultImage: effective(settings.DefaultImage), Forks: effective(settings.BuildForks) != "false",
		DefaultCPU: effective(settings.DefaultCPU), DefaultMemory: effective(settings.DefaultMemory),
		PublicRead: effective(settings.PublicRead), ApproveForks: effective(settings.BuildForks) == fsm.ApproveForks,
	}
}
