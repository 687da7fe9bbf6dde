// Package nativecheckout runs the steps that use actions/checkout, without that action or node. The plan decides what to
// stage, and the node stages one checkout for each such step beside the workspace. When the step is reached, the supervisor
// gives the job's git the commands of the action, with the staged checkout in place of the remote.
//
// Invariants: a step leaves the files, refs and configuration that its version of the action would leave; testdata/ has
// those of the real action. The only credentials that it uses or stores are the token that the step already has.
//
// Start reading at Plan, and then at Mover.
package nativecheckout

import (
	"cmp"
	"math"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

const (
	branchPrefix = "refs/heads/"
	tagPrefix    = "refs/tags/"
	pullPrefix   = "refs/pull/"
)

// request is the meaning of a step's inputs.
type request struct {
	version version

	server, repo string
	isOwn        bool // it is the build's repository
	// ref is a full or a short name. With a commit, it only names the commit in the checkout. Both are empty for the default
	// branch of another repository.
	ref, commit string

	depth  int // 0 means all history
	tags   bool
	filter string
	sparse []string
	cone   bool

	submodules, nested, lfs bool
	clean, keepsToken       bool
	hasKey                  bool
}

// inputs is the evaluated "with" of a step.
type inputs struct {
	expr.Value
	version version
}

func (in inputs) text(name string) string {
	if !in.version.has(laterInputs[name]) {
		return ""
	}
	return strings.Trim(in.Get(name).String(), " \t\n\v\f\r") // the name of a ref may have other spaces
}

// flag returns a Boolean input.
func (in inputs) flag(name string, byDefault bool) bool {
	return strings.EqualFold(in.text(name), "true") || byDefault && in.text(name) == ""
}

var commitID = lazyregexp.New(`^[0-9a-fA-F]{40}([0-9a-fA-F]{24})?$`)

func isCommit(ref string) bool { return commitID.MatchString(ref) }

// parseRequest returns the request of a step.
func parseRequest(uses string, with, github expr.Value) request {
	in := inputs{with, versionOf(uses)}
	ownServer, ownRepo := github.Get("server_url").String(), github.Get("repository").String()
	_, namesPersist := with.Lookup("persist-credentials") // an empty value is false

	r := request{
		version: in.version,
		server:  cmp.Or(strings.TrimSuffix(in.text("github-server-url"), "/"), ownServer),
		repo:    cmp.Or(in.text("repository"), ownRepo),
		ref:     in.text("ref"),

		depth:  in.depth(),
		tags:   in.flag("fetch-tags", false),
		filter: in.text("filter"),
		cone:   in.flag("sparse-checkout-cone-mode", true),

		nested:     strings.EqualFold(in.text("submodules"), "recursive"),
		lfs:        in.flag("lfs", false),
		clean:      in.flag("clean", true),
		keepsToken: in.flag("persist-credentials", !namesPersist),
		hasKey:     in.text("ssh-key") != "",
	}
	r.isOwn = strings.EqualFold(r.server, ownServer) && strings.EqualFold(r.repo, ownRepo)
	r.submodules = r.nested || in.flag("submodules", false)

	for line := range strings.Lines(in.text("sparse-checkout")) {
		if line = strings.TrimSpace(line); line != "" {
			r.sparse = append(r.sparse, line)
		}
	}

	switch {
	case r.ref == "" && r.isOwn:
		r.ref = github.Get("ref").String()
		r.commit = github.Get("sha").String()
	case isCommit(r.ref):
		r.commit = strings.ToLower(r.ref)
		r.ref = ""
	}
	return r
}

// depth returns the input "fetch-depth". As in the action, a value that is negative or no number means all history.
func (in inputs) depth() int {
	text := in.text("fetch-depth")
	if text == "" && in.version.has(sinceScript) {
		return 1
	}

	if n := expr.Str(text).Float(); n >= 1 && n < math.MaxInt32 {
		return int(n)
	}
	return 0
}

// isShort reports whether the request has the short name of a branch or tag.
func (r request) isShort() bool { return r.ref != "" && !strings.HasPrefix(r.ref, "refs/") }

// namesBranchOrTag reports whether the request is for the current commit of a branch or tag.
func (r request) namesBranchOrTag() bool {
	return r.commit == "" && (r.isShort() || strings.HasPrefix(r.ref, branchPrefix) || strings.HasPrefix(r.ref, tagPrefix))
}

// names reports whether the request has the full or the short name of a ref.
func (r request) names(full string) bool {
	return r.ref != "" && (r.ref == full || branchPrefix+r.ref == full || tagPrefix+r.ref == full)
}

// localRef returns the name that a remote's ref has in the checkout.
func localRef(ref string) string {
	if branch, ok := strings.CutPrefix(ref, branchPrefix); ok {
		return remoteBranchPrefix + branch
	}
	if pull, ok := strings.CutPrefix(ref, pullPrefix); ok {
		return "refs/remotes/pull/" + pull
	}
	return ref
}

const remoteBranchPrefix = "refs/remotes/origin/"
