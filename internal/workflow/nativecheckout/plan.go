package nativecheckout

// This file decides which checkout of the node serves a request.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// Planned says how a step can run.
type Planned struct {
	// Stage lists the checkouts to stage. It is empty if the step needs the real action.
	Stage []jobspec.Checkout
	// MayNeedAction is true if the step may turn out to need the real action, although Stage is set.
	MayNeedAction bool
}

// Plan decides what to stage for a step that uses the action. known has the inputs that can be evaluated before the job
// runs, and unknown names the others in lower case.
func Plan(uses string, known expr.Value, unknown []string, github expr.Value) Planned {
	isUnknown := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(unknown, name) })
	}

	r := parseRequest(uses, known, github)
	if isUnknown("fetch-depth", "fetch-tags") {
		r.depth = 0
	}
	src, reason := sourceOf(r, github)
	if reason != "" {
		return Planned{}
	}

	// The step's token may have access to submodules and LFS files that the node cannot read.
	hasToken := isUnknown("token") || known.Get("token").String() != ""
	p := Planned{Stage: []jobspec.Checkout{src.Checkout}}
	p.MayNeedAction = (r.submodules || r.lfs) && hasToken || src.Ref != "" && !src.OwnRef || src.lacksRefs ||
		isUnknown("repository", "ref", "submodules", "lfs", "ssh-key", "github-server-url")

	if isUnknown("ref") { // it often turns out to be the build's own
		r.commit = ""
		if strings.HasPrefix(r.ref, pullPrefix) {
			r.ref = github.Get("head_ref").String()
		} else {
			r.ref = strings.TrimPrefix(strings.TrimPrefix(r.ref, branchPrefix), tagPrefix)
		}
		if named, _ := sourceOf(r, github); named.OwnRef {
			p.Stage = append(p.Stage, named.Checkout)
		}
	}
	return p
}

// source is the checkout that the node must stage for a request.
type source struct {
	jobspec.Checkout
	sha string // its commit; empty if it has a Ref
	// lacksRefs is true if the request is for the branches or tags of a fork. The node has those of the build's repository.
	lacksRefs bool
}

// sourceOf returns the source of a request. If the node cannot serve it, reason says why.
func sourceOf(r request, github expr.Value) (s source, reason string) {
	switch {
	case r.hasKey:
		return s, "it has an ssh-key"
	case !strings.EqualFold(r.server, github.Get("server_url").String()):
		return s, "it names another server"
	}

	s.Checkout = jobspec.Checkout{Depth: r.depth, Submodules: r.submodules, Flat: r.submodules && !r.nested, LFS: r.lfs}
	if r.tags { // only a full clone has all tags
		s.Depth = 0
	}

	sha, ownRef := github.Get("sha").String(), github.Get("ref").String()
	switch {
	case r.isOwn && r.commit == sha:
		s.sha = sha
	case r.isOwn && r.commit == "" && r.ref == ownRef && !r.namesBranchOrTag():
		s.sha = sha // the forge may not have merged the pull request yet
	case s.selectPullRequest(r, github):
	case r.isOwn && r.namesBranchOrTag():
		s.Ref = r.ref
		s.OwnRef = r.names(ownRef)
	case r.isOwn:
		return s, "it asks for a commit other than the build's"
	default:
		return s, "it names another repository"
	}
	return s, ""
}

// atBuildCommit returns a source with OwnRef as it was when the build started.
func (s source) atBuildCommit(github expr.Value) source {
	s.Ref = ""
	s.sha = github.Get("sha").String()
	if s.Head {
		s.sha = github.Get("event", "pull_request", "head", "sha").String()
	}
	return s
}

// selectPullRequest completes s if a request is for the head of the build's pull request, and reports whether it is. The
// head of a fork is always the build's commit, because a later commit is not approved.
func (s *source) selectPullRequest(r request, github expr.Value) bool {
	pull, sha := github.Get("event", "pull_request"), github.Get("sha").String()
	head, branch := pull.Get("head", "sha").String(), github.Get("head_ref").String()
	if head == "" || pull.Get("merged").Truthy() && head != sha { // the result of a squash does not contain the head
		return false
	}

	inHeadRepo := strings.EqualFold(r.repo, pull.Get("head", "repo", "full_name").String())
	namesBranch := inHeadRepo && r.commit == "" && r.names(branchPrefix+branch)
	namesPull := r.isOwn && r.ref == pullPrefix+pull.Get("number").String()+"/head"
	namesCommit := (r.isOwn || inHeadRepo) && r.commit == head
	if !namesBranch && !namesPull && !namesCommit {
		return false
	}

	s.Head = head != sha
	s.lacksRefs = !r.isOwn && s.Depth == 0
	switch {
	case r.isOwn && namesBranch:
		s.Ref = r.ref
	case namesPull && inHeadRepo && branch != "" && pull.Get("state").String() != "closed":
		s.Ref = branchPrefix + branch // the pull request's ref follows it
	default:
		s.sha = head
	}
	s.OwnRef = s.Ref != ""
	return true
}

// mayRunForkCode reports whether a request may be for the commit of a fork, in a job that has the repository's secrets.
// The action decides whether that is allowed.
func mayRunForkCode(r request, github expr.Value) bool {
	var head expr.Value
	switch event := github.Get("event"); github.Get("event_name").String() {
	case "workflow_run":
		head = event.Get("workflow_run", "head_repository", "full_name")
	case "pull_request_target":
		head = event.Get("pull_request", "head", "repo", "full_name")
	default:
		return false
	}

	isOwnCommit := r.isOwn && (r.namesBranchOrTag() || r.commit == github.Get("sha").String())
	return !isOwnCommit && !strings.EqualFold(head.String(), github.Get("repository").String())
}
