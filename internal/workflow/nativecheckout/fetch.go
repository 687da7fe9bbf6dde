package nativecheckout

// This file fetches the refs and the history of a request, from a staged checkout or from the remote.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	allBranches = "+" + branchPrefix + "*:" + remoteBranchPrefix + "*"
	allTags     = "+" + tagPrefix + "*:" + tagPrefix + "*"
)

// probeTimeout limits the test of whether the job can reach the remote.
const probeTimeout = 10 * time.Second

// refspecs returns what the action fetches.
func (r request) refspecs() (specs []string) {
	hasAllTags := r.depth == 0 || r.tags && r.version.has(sinceTagObjects)
	if r.depth == 0 {
		specs = append(specs, allBranches)
	}
	if hasAllTags {
		specs = append(specs, allTags)
	}

	isBranch, isTag := strings.HasPrefix(r.ref, branchPrefix), strings.HasPrefix(r.ref, tagPrefix)
	switch {
	case r.commit != "" && r.depth == 0 && (isBranch || isTag): // findTarget sets the ref
		return append(specs, r.commit)
	case r.depth == 0 && r.namesBranchOrTag():
		return specs
	case r.isShort():
		specs = append(specs, refspec(branchPrefix+r.ref+"*"))
		if !hasAllTags {
			specs = append(specs, refspec(tagPrefix+r.ref+"*"))
		}
		return specs
	case isTag && hasAllTags:
		return specs
	case r.commit == "", isTag && r.version.has(sinceTagObjects):
		return append(specs, refspec(r.ref))
	case isBranch || isTag || strings.HasPrefix(r.ref, pullPrefix):
		return append(specs, "+"+r.commit+":"+localRef(r.ref))
	}
	return append(specs, r.commit)
}

func refspec(ref string) string { return "+" + ref + ":" + localRef(ref) }

// fetch gets the request's commit and refs.
func (c *stepCheckout) fetch(ctx context.Context, temp string) error {
	if c.staged == nil {
		return c.fetchFromRemote(ctx)
	}

	specs := slices.DeleteFunc(c.refspecs(), func(spec string) bool {
		return !strings.HasPrefix(spec, "+"+branchPrefix) && !strings.HasPrefix(spec, "+"+tagPrefix)
	})
	if len(specs) == 0 || !c.mayBeOutdated() {
		return c.fetchStaged(ctx, temp)
	}

	tags, err := c.listRemote(ctx, tagPrefix+"*")
	if err != nil {
		return c.fetchWithoutRemote(ctx, temp)
	}
	if tags == "" && slices.Equal(specs, []string{allTags}) { // a shallow fetch fails if it matches no ref
		return c.fetchStaged(ctx, temp)
	}

	// The staged objects save a transfer, unless an earlier checkout has as much history as the step wants.
	if !c.follows || !c.reused || c.depth == 0 || !slices.Equal(specs, c.refspecs()) {
		if err := c.fetchStaged(ctx, temp); err != nil {
			return err
		}
	}
	return c.fetchFrom(ctx, "origin", specs)
}

// listRemote returns the remote's branches and tags that match a pattern, with their commits.
func (c *stepCheckout) listRemote(ctx context.Context, patterns ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return c.git(ctx, append([]string{"ls-remote", "--heads", "--tags", "origin"}, patterns...)...)
}

// fetchWithoutRemote is fetch for a job that cannot reach the remote, or has no access to it. An earlier step may still
// have pushed, with credentials of its own.
func (c *stepCheckout) fetchWithoutRemote(ctx context.Context, temp string) error {
	if c.follows && len(c.created) > 0 {
		return fmt.Errorf("an earlier step has created a commit, and the job cannot read %s to see whether it was pushed; "+
			"set the input token or the secret GITHUB_TOKEN, or check out the ref before that step", c.origin)
	}

	c.step.Printf("the job cannot read %s, so the step does not see what was pushed since the node's fetch", c.origin)
	return c.fetchStaged(ctx, temp)
}

// mayBeOutdated reports whether the step must see a push that the staged checkout may lack, such as that of an earlier step.
func (c *stepCheckout) mayBeOutdated() bool {
	if c.follows {
		return !c.step.First || c.staged.Resolved == ""
	}

	readsRefs := c.commit != "" && (c.depth == 0 || c.tags)
	return readsRefs && c.isOwn && c.staged.URL != "" && !c.step.First
}

// followsTags reports whether the fetch also gets the tags of the objects that it has.
func (r request) followsTags() bool { return r.tags && r.depth > 0 && !r.version.has(sinceTagObjects) }

// fetchFrom runs git fetch with the action's options.
func (c *stepCheckout) fetchFrom(ctx context.Context, remote string, specs []string, options ...string) error {
	args := append([]string{"fetch", "--quiet", "--prune", "--no-recurse-submodules"}, options...)
	if !c.followsTags() {
		args = append(args, "--no-tags")
	}

	if c.depth > 0 {
		args = append(args, "--depth="+strconv.Itoa(c.depth))
	} else if isFile(filepath.Join(c.dir, ".git", "shallow")) {
		args = append(args, "--unshallow")
	}

	_, err := c.git(ctx, slices.Concat(args, []string{"--", remote}, specs)...)
	return err
}

// fetchFromRemote is fetch for a step that has no staged checkout.
func (c *stepCheckout) fetchFromRemote(ctx context.Context) (err error) {
	if c.ref == "" && c.commit == "" {
		c.ref, err = c.defaultBranch(ctx)
	}

	var options []string
	if c.filter != "" || len(c.sparse) > 0 {
		options = append(options, "--filter="+cmp.Or(c.filter, "blob:none"))
	}
	if err == nil {
		err = c.fetchFrom(ctx, "origin", c.refspecs(), options...)
	}

	if err != nil && c.token == "" {
		return fmt.Errorf("%w; if the repository is private, store a token as the secret GITHUB_TOKEN", err)
	}
	return err
}

// defaultBranch returns the full name of the remote's default branch.
func (c *stepCheckout) defaultBranch(ctx context.Context) (string, error) {
	text, err := c.git(ctx, "ls-remote", "--quiet", "--symref", "origin", "HEAD")
	if err != nil {
		return "", err
	}

	if fields := strings.Fields(text); len(fields) > 1 && fields[0] == "ref:" {
		return fields[1], nil
	}
	return "", errors.New("the repository has no default branch; set the input ref")
}

// target is the argument of git checkout.
type target struct {
	start  string // a ref or a commit
	branch string // the branch to create there, or empty for a detached HEAD
	sha    string
}

// findTarget returns the request's commit after the fetch. If the request has a commit, its ref then points to that.
func (c *stepCheckout) findTarget(ctx context.Context) (target, error) {
	refs := []string{c.ref}
	switch {
	case c.isShort():
		refs = []string{branchPrefix + c.ref, tagPrefix + c.ref}
	case c.commit != "" && localRef(c.ref) == c.ref && !strings.HasPrefix(c.ref, tagPrefix):
		return target{start: c.commit, sha: c.commit}, nil
	case c.commit != "":
		return targetAt(c.ref, c.commit), c.pinRef(ctx)
	}

	for _, ref := range refs {
		if sha := c.commitOf(ctx, localRef(ref)); sha != "" {
			return targetAt(ref, sha), nil
		}
	}
	return target{}, cmp.Or(ctx.Err(), errors.New("there is no such branch or tag"))
}

func targetAt(ref, sha string) target {
	t := target{start: localRef(ref), sha: sha}
	if branch, ok := strings.CutPrefix(ref, branchPrefix); ok {
		t.branch = branch
	}
	return t
}

// commitOf returns the commit of a ref, or "".
func (c *stepCheckout) commitOf(ctx context.Context, ref string) string {
	sha, _ := c.git(ctx, "rev-parse", "--verify", "--quiet", ref+"^{commit}") // it fails if there is none
	return sha
}

// pinRef points the request's ref to its commit. A tag that has moved is an error in the versions that keep its annotation.
func (c *stepCheckout) pinRef(ctx context.Context) error {
	if strings.HasPrefix(c.ref, tagPrefix) && c.version.has(sinceTagObjects) {
		if sha := c.commitOf(ctx, c.ref); sha != c.commit {
			return fmt.Errorf("%s has moved since the build started; start a build of its current commit", c.ref)
		}
		return nil
	}

	if c.depth > 0 { // the refspec has done it
		return nil
	}
	if oid, _ := c.git(ctx, "rev-parse", "--verify", "--quiet", localRef(c.ref)); oid == c.commit { // it may not exist
		return nil
	}

	// The action fetches again, which also sets FETCH_HEAD.
	_, err := c.git(ctx, "fetch", "--quiet", "--no-tags", "--no-recurse-submodules", ".", "+"+c.commit+":"+localRef(c.ref))
	return err
}
