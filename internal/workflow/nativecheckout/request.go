// Package nativecheckout runs the steps that use actions/checkout for the build's own commit, without that action, node
// or git. The plan decides what to stage, the node stages one checkout for each such step beside the workspace, and the
// supervisor moves it in when the step is reached.
//
// Invariant: a step runs here only if it asks for the commit of a staged checkout. The only credentials that it stores
// are the token that the step already has.
//
// Start reading at Plan, and then at Mover.
package nativecheckout

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// request is the meaning of a step's inputs.
type request struct {
	sha  string
	head bool   // sha is the head of a pull request, and not github.sha
	ref  string // the full name of the ref, or empty if the step names a commit
	// refOutput is the output "ref".
	refOutput string

	depth           int // 0 means all history
	tags            bool
	submodules, lfs bool
}

// staging returns the checkout that the node must stage for r.
func (r request) staging() jobspec.Checkout {
	c := jobspec.Checkout{Head: r.head, Depth: r.depth, Submodules: r.submodules, LFS: r.lfs}
	if r.tags { // only a full clone has all tags
		c.Depth = 0
	}
	return c
}

// inputs is the evaluated "with" of a step.
type inputs struct{ expr.Value }

func (in inputs) text(name string) string { return strings.TrimSpace(in.Get(name).String()) }

func (in inputs) flag(name string, byDefault bool) bool {
	return strings.EqualFold(in.text(name), "true") || byDefault && in.text(name) == ""
}

// parseRequest returns the request of a step. If the step needs the real action, reason says why.
func parseRequest(uses string, in inputs, github expr.Value) (r request, reason string) {
	server := strings.TrimSuffix(in.text("github-server-url"), "/")
	switch {
	case in.text("ssh-key") != "":
		return r, "it has an ssh-key"
	case server != "" && !strings.EqualFold(server, github.Get("server_url").String()):
		return r, "it names another server"
	}
	r, ok := ownCommit(in.text("repository"), in.text("ref"), github)
	if !ok {
		return r, "it asks for a commit other than the build's"
	}
	r.depth = 1
	if _, version, _ := strings.Cut(uses, "@"); version == "v1" || strings.HasPrefix(version, "v1.") {
		r.depth = 0
	}
	if text := in.text("fetch-depth"); text != "" {
		r.depth = 0 // as in the action, for a value that is negative or no number
		if n := expr.Str(text).Float(); n >= 1 && n < math.MaxInt32 {
			r.depth = int(n)
		}
	}
	r.tags, r.lfs = in.flag("fetch-tags", false), in.flag("lfs", false)
	r.submodules = in.flag("submodules", false) || strings.EqualFold(in.text("submodules"), "recursive")
	return r, ""
}

// ownCommit returns the commit and the ref that a step selects. ok is false unless that is github.sha, or the head of the
// build's pull request.
func ownCommit(repo, ref string, github expr.Value) (r request, ok bool) {
	sha, ownRef := github.Get("sha").String(), github.Get("ref").String()
	pull := github.Get("event", "pull_request")
	headSHA, headRef := pull.Get("head", "sha").String(), "refs/heads/"+github.Get("head_ref").String()
	repo = cmp.Or(repo, github.Get("repository").String())
	isOwn := strings.EqualFold(repo, github.Get("repository").String())
	isHead := headSHA != "" && strings.EqualFold(repo, pull.Get("head", "repo", "full_name").String())
	head := request{sha: headSHA, head: headSHA != sha, refOutput: ref}
	switch {
	case isOwn && ref == "":
		return request{sha: sha, ref: ownRef, refOutput: ownRef}, true
	case isOwn && strings.EqualFold(ref, sha):
		return request{sha: sha}, true
	case isOwn && namesRef(ref, ownRef):
		return request{sha: sha, ref: ownRef, refOutput: ref}, true
	case headSHA == "", pull.Get("merged").Truthy() && headSHA != sha: // the result of a squash does not contain the head
		return r, false
	case (isOwn || isHead) && strings.EqualFold(ref, headSHA):
		head.refOutput = ""
	case isOwn && ref == "refs/pull/"+pull.Get("number").String()+"/head":
		head.ref = ref
	case isHead && namesRef(ref, headRef):
		head.ref = headRef
	default:
		return r, false
	}
	return head, true
}

// namesRef reports whether name is the full or the short name of a ref.
func namesRef(name, full string) bool {
	return name != "" && (name == full || "refs/heads/"+name == full || "refs/tags/"+name == full)
}

// Planned says how a step can run.
type Planned struct {
	// Stage is the checkout to stage, or nil if the step needs the real action.
	Stage *jobspec.Checkout
	// MayNeedAction is true if the step may turn out to need the real action, although Stage is set.
	MayNeedAction bool
}

// Plan decides what to stage for a step that Matches. known has the inputs that can be evaluated before the job runs, and
// unknown names the others in lower case.
func Plan(uses string, known expr.Value, unknown []string, github expr.Value) Planned {
	isUnknown := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(unknown, name) })
	}
	in := inputs{known}
	r, reason := parseRequest(uses, in, github)
	if reason != "" {
		return Planned{}
	}
	if isUnknown("fetch-depth", "fetch-tags") {
		r.depth = 0
	}
	// The step's token may have access to submodules and LFS files that the node cannot read.
	ownToken := (r.submodules || r.lfs) && (isUnknown("token") || in.text("token") != "")
	return Planned{
		Stage:         new(r.staging()),
		MayNeedAction: ownToken || isUnknown("repository", "ref", "submodules", "lfs", "ssh-key", "github-server-url"),
	}
}
