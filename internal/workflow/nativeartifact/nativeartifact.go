// Package nativeartifact runs the steps that use actions/upload-artifact and actions/download-artifact, without node and
// without a zip file.
//
// Invariant: a step leaves the artifacts, files and outputs that its version of the action would leave; testdata/ has
// those of the real actions. Only a step that succeeds without a warning runs here. For any other, and for an unknown
// version or input, the action runs, and overwrites what this package has begun.
//
// Start reading at Run.
package nativeartifact

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/results"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

const (
	uploadAction   = "actions/upload-artifact"
	downloadAction = "actions/download-artifact"
)

// release is a version of an action that has been compared with this package.
type release struct {
	action string
	major  int
	refs   string // its tags and its commit
}

var releases = []release{
	{uploadAction, 4, "v4 v4.6.2 ea165f8d65b6e75b540449e92b4886f43607fa02"},
	{uploadAction, 5, "v5 v5.0.0 330a01c490aca151604b8cf639adc76d48f6c5d4"},
	{uploadAction, 6, "v6 v6.0.0 b7c566a772e6b6bfb58ed0dc250532a479d7789f"},
	{uploadAction, 7, "v7 v7.0.0 bbbca2ddaa5d8feaa63e36b76fdaad77386f024f"},
	{downloadAction, 4, "v4 v4.3.0 d3f86a106a0bac45b974a628896c90dbdf5c8093"},
	{downloadAction, 5, "v5 v5.0.0 634f93cb2916e3fdff6788551b99b062d0335ce0"},
	{downloadAction, 6, "v6 v6.0.0 018cc2cf5baa6db3ef3c5f8a56943fffe632ef53"},
	{downloadAction, 7, "v7 v7.0.0 37930b1c2abaa49bbe596cd826c3c89aef350131"},
	{downloadAction, 8, "v8 v8.0.1 3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c"},
}

// releaseOf returns the release that a step's "uses" names. A full URL can name a fork, so it has none.
func releaseOf(uses string) (release, bool) {
	u, err := jobspec.ParseUses(uses)
	isOtherServer := u.Server != "" && u.Server != "https://github.com"
	if err != nil || u.Path != "" || isOtherServer {
		return release{}, false
	}

	for _, r := range releases {
		if strings.EqualFold(u.Repo, r.action) && slices.Contains(strings.Fields(r.refs), u.Ref) {
			return r, true
		}
	}
	return release{}, false
}

// Knows reports whether Run may handle a step with this "uses".
func Knows(uses string) bool {
	_, ok := releaseOf(uses)
	return ok
}

// errNeedsAction is returned for a step that this package does not perform.
var errNeedsAction = errors.New("the step needs the action")

// call is one step.
type call struct {
	*steps.NativeStep
	server *results.Server
	major  int
	in     inputs
	dir    string // the workspace without symbolic links, which is the action's working directory
}

// Run is steps.Hooks.Native. It returns an error only if ctx is done. After any other, the action reports the cause.
func Run(ctx context.Context, server *results.Server, step *steps.NativeStep) (handled bool, err error) {
	r, ok := releaseOf(step.Uses)
	dir, err := filepath.EvalSymlinks(step.Getenv("GITHUB_WORKSPACE"))
	if !ok || err != nil {
		return false, nil //nolint:nilerr // the action reports it
	}

	c := &call{NativeStep: step, server: server, major: r.major, in: inputs{with: step.Inputs}, dir: dir}
	perform := c.download
	if r.action == uploadAction {
		perform = c.upload
	}

	if perform(ctx) != nil {
		return false, ctx.Err()
	}
	return true, nil
}

// inputs reads a step's "with".
type inputs struct {
	with    expr.Value
	read    int // inputs that the step has
	invalid bool
}

// text returns an input. The caller reads each input once.
func (in *inputs) text(name, byDefault string) string {
	value, ok := in.with.Lookup(name)
	if !ok {
		return byDefault
	}

	in.read++
	return strings.TrimSpace(value.String())
}

// oneOf returns an input that must have one of some values. The first is the default.
func (in *inputs) oneOf(name string, values ...string) string {
	value := in.text(name, values[0])
	if !slices.Contains(values, value) {
		in.invalid = true
	}
	return value
}

// flag returns a Boolean input whose default is false.
func (in *inputs) flag(name string) bool {
	return strings.EqualFold(in.oneOf(name, "false", "False", "FALSE", "true", "True", "TRUE"), "true")
}

// areKnown reports whether the caller has read all inputs, and all had a permitted value.
func (in *inputs) areKnown() bool { return !in.invalid && in.read == in.with.Len() }
