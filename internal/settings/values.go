package settings

import (
	"iter"
	"slices"
	"strconv"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// Values reads the settings that apply to one repository. Each method returns the stored value or else the default.
// Its second result is false if there is neither, or if the setting is unset and the node's flag applies.
type Values struct {
	state source
	repo  string
}

// source is an *fsm.State or a *Policy.
type source interface {
	Setting(repo, name string) (*fsm.Setting, bool)
	SettingsOf(scope string) iter.Seq[*fsm.Setting]
}

// For returns the settings of a repository, or those of the cluster if repo is empty.
func For(state *fsm.State, repo string) Values { return Values{state, repo} }

// Text returns a setting that is not secret.
func (v Values) Text(name string) (string, bool) {
	if s, ok := v.state.Setting(v.repo, name); ok {
		return s.Value, true
	}
	d, _ := Lookup(name)
	if d.Flag {
		return "", false
	}
	text := v.Default(d)
	return text, text != ""
}

// Default returns the value that applies if none is stored. A repository from before state version 12 installs no tools,
// because its jobs may have no package mirror, and have passed without them.
func (v Values) Default(d Definition) string {
	if state, ok := v.state.(*fsm.State); ok && d.Name == InstallTools {
		if repo, exists := state.Repo(v.repo); exists && !repo.SkipsUnsupported {
			return "false"
		}
	}
	return d.Default
}

// List returns a setting of KindList.
func (v Values) List(name string) ([]string, bool) {
	text, ok := v.Text(name)
	return splitList(text), ok
}

// Bool returns a setting of KindBool.
func (v Values) Bool(name string) (value, ok bool) {
	text, ok := v.Text(name)
	return text == "true", ok
}

// Number returns a setting of KindNumber.
func (v Values) Number(name string) (int, bool) {
	text, _ := v.Text(name)
	n, err := strconv.Atoi(text)
	return n, err == nil
}

// Duration returns a setting of KindDuration.
func (v Values) Duration(name string) (time.Duration, bool) {
	text, _ := v.Text(name)
	d, err := positiveDuration(text)
	return d, err == nil
}

// SkippedWorkflows returns the setting skip-workflows.
func (v Values) SkippedWorkflows() jobspec.SkipList {
	if list, _ := v.List(SkipWorkflows); !slices.Contains(list, noEntries) {
		return list
	}
	return nil
}
