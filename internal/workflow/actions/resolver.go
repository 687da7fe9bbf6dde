package actions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/actions/allowlist"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// maxVersions limits the distinct pairs of repository and ref in one plan.
const maxVersions = 200

// Resolver resolves the "uses" of one plan job. Each ref has one commit throughout the build.
type Resolver struct {
	Client
	// CheckIdentity returns an error if another repository may have taken over the URL of repo, in which ref has that
	// commit.
	CheckIdentity func(ctx context.Context, repo, ref, sha string) error
	// LastAttempt is true if the plan job would not be retried. A transient failure is then treated like any other.
	LastAttempt bool
	// MayWait is true if the plan job would wait for the end of an outage, even after its last attempt.
	MayWait bool
	// Previews gives each job the capabilities that its steps need, even if its build is not granted them.
	Previews bool
	// OnStep, if it is set, is called in order for each step that a job may run, also for those of composite actions.
	OnStep func(*pipeline.Job, *workflow.Step)

	mu        sync.Mutex
	versions  map[string]func() (version, error)         // by name and ref
	heads     map[source]func() ([]checkout.Head, error) // one listing for each repository
	warnings  []string
	workflows []jobspec.Action // the reusable workflows that have been opened

	actions map[string]actionFile // by repository and directory

	postpones bool     // Overlap is collecting lookups
	postponed []string // their keys in versions
	logged    []string // the messages of logOnce
}

// transientError is a failure that another attempt of the plan job may not have.
type transientError struct{ error }

func (e transientError) Unwrap() error { return e.error }

// Cause gives the attempt its cause.
func (transientError) Cause() fsm.Cause { return fsm.CauseCheckout }

// IsTransient reports whether the plan job should fail with err, in order to be retried.
func IsTransient(err error) bool {
	_, ok := errors.AsType[transientError](err)
	return ok
}

type permanentError interface {
	error
	Permanent() bool
}

func isPermanent(err error) bool {
	p, ok := errors.AsType[permanentError](err)
	return ok && p.Permanent()
}

// TakeWarnings returns the warnings that no earlier call has returned.
func (r *Resolver) TakeWarnings() (all pipeline.Errors) {
	for _, message := range slices.Sorted(slices.Values(r.warnings)) {
		all = append(all, pipeline.Error{Message: message})
	}
	r.warnings = nil
	return all
}

// Finish adds the warnings to a plan, and pins the reusable workflows in its placeholders.
func (r *Resolver) Finish(plan *pipeline.Pipeline) {
	plan.Warnings = append(r.TakeWarnings(), plan.Warnings...)
	for i := range plan.Jobs {
		if job := &plan.Jobs[i]; job.Deferred != nil {
			job.Workflow.Actions = slices.Concat(job.Workflow.Actions, r.workflows)
		}
	}
}

// once returns the function in m for a key, which calls compute only the first time. The caller holds Resolver.mu.
func once[K comparable, V any](m *map[K]func() (V, error), key K, compute func() (V, error)) func() (V, error) {
	if *m == nil {
		*m = map[K]func() (V, error){}
	}
	if (*m)[key] == nil {
		(*m)[key] = sync.OnceValues(compute)
	}
	return (*m)[key]
}

// resolve returns the commit of a reference, if the settings allow it. server is the default one.
func (r *Resolver) resolve(ctx context.Context, ref reference, server string) (version, error) {
	if err := r.checkAllowed(ref, server); err != nil {
		return version{}, err
	}
	if r.Git == nil {
		return version{}, errNoGit
	}
	key := ref.Server + "/" + strings.ToLower(ref.Repo) + "@" + ref.Ref
	if repo, ok := r.sibling(ref); ok {
		key = repo.CloneURL + "@" + ref.Ref
	}

	r.mu.Lock()
	if len(r.versions) >= maxVersions && r.versions[key] == nil {
		r.mu.Unlock()
		return version{}, fmt.Errorf("the build uses more than %d versions of actions and workflows", maxVersions)
	}
	if r.postpones && r.versions[key] == nil {
		r.postponed = append(r.postponed, key)
	}
	get := once(&r.versions, key, func() (version, error) { return r.findVersion(ctx, ref) })
	r.mu.Unlock()
	if slices.Contains(r.postponed, key) {
		return version{}, errPostponed
	}

	v, err := get()
	switch {
	case err == nil || isPermanent(err):
		return v, err
	case r.MayWait && failedstart.IsOutage(err.Error()):
	case r.LastAttempt && ctx.Err() == nil:
		return v, fmt.Errorf("%w; when the host responds again, retry the whole build", err)
	}
	return v, transientError{err}
}

// findVersion returns the commit that the build has pinned, or else the one that the first working source has.
func (r *Resolver) findVersion(ctx context.Context, ref reference) (version, error) {
	if a, ok := r.pinned(ref); ok {
		src, _ := r.pinnedSource(a) // pinnedFiles returns the error
		dir, err := r.pinnedFiles(ctx, a)
		return version{src, a.SHA, fsm.Blob{Digest: a.Blob}, dir}, err
	}
	sources, name := r.sources(ref), ref.Ref
	if allowlist.IsFullSHA(name) {
		name = strings.ToLower(name)
		for _, src := range sources {
			if v, ok := r.stored(ctx, src, name); ok {
				return v, nil
			}
		}
	}
	var down []source
	var outage, last error
	for _, src := range sources {
		v, err := r.ask(ctx, src, name)
		if last = err; err == nil {
			return v, nil
		}
		if !isPermanent(err) {
			down, outage = append(down, src), err
		}
	}
	for _, src := range down {
		if v, ok := r.stored(ctx, src, name); ok && ctx.Err() == nil {
			r.warn(fmt.Sprintf("%s@%s: using commit %s from an earlier build, because the lookup failed: %v",
				ref.Repo, name, v.sha, outage))
			return v, nil
		}
	}
	if outage == nil && len(sources) == 1 && (errors.Is(last, checkout.ErrAuth) || errors.Is(last, checkout.ErrNotFound)) {
		// The text is the same for a repository that does not exist, so that a build cannot find out which ones do.
		last = fmt.Errorf("%w; if the repository is private, add it with `narwhal repo add`, and %s", last, r.includeHint(ref.Repo))
	}
	return version{}, cmp.Or(outage, last)
}

func (r *Resolver) warn(message string) {
	r.Logf("warning: %s", message)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.warnings = append(r.warnings, message)
}

// pinned returns the commit that an earlier plan of the build has chosen for a reference.
func (r *Resolver) pinned(ref reference) (jobspec.Action, bool) {
	_, isSibling := r.sibling(ref)
	for _, a := range r.settings().Pinned {
		uses, err := jobspec.ParseUses(a.Uses)
		uses.Server = cmp.Or(uses.Server, ref.Server)
		_, pinsSibling := r.sibling(reference{uses, a.Uses})
		if err == nil && a.Name == ref.name() && uses.Ref == ref.Ref && pinsSibling == isSibling {
			return a, true
		}
	}
	return jobspec.Action{}, false
}

// ask resolves a ref or a SHA at a source, and fetches the commit unless it is stored.
func (r *Resolver) ask(ctx context.Context, src source, ref string) (v version, err error) {
	sha, found := ref, false
	if !allowlist.IsFullSHA(ref) {
		if sha, err = r.head(ctx, src, ref); err != nil {
			return v, err
		}
		v, found = r.stored(ctx, src, sha)
	}
	if !found {
		if v, err = r.fetch(ctx, src, sha); err != nil {
			return v, err
		}
	}
	if ref != v.sha {
		r.record(ctx, v, ref)
	}
	return v, nil
}

// head returns the commit of a tag, or else of a branch.
func (r *Resolver) head(ctx context.Context, src source, ref string) (string, error) {
	r.mu.Lock()
	list := once(&r.heads, source{url: src.url, repo: src.repo}, func() ([]checkout.Head, error) {
		return r.Git.Heads(r.gitContext(ctx, src), src.url)
	})
	r.mu.Unlock()
	heads, err := list()
	if errors.Is(err, checkout.ErrInvalid) || errors.Is(err, checkout.ErrForbidden) {
		return "", rejectedError{err}
	} else if err != nil {
		return "", err
	}
	for _, name := range []string{"refs/tags/" + ref, "refs/heads/" + ref, ref} {
		i := slices.IndexFunc(heads, func(h checkout.Head) bool { return h.Ref == name })
		if i >= 0 && src.repo != "" {
			return heads[i].SHA, r.CheckIdentity(ctx, src.repo, name, heads[i].SHA)
		} else if i >= 0 {
			return heads[i].SHA, nil
		}
	}
	return "", rejectedError{fmt.Errorf("%s has no tag or branch %q; a commit needs its full SHA", src.url, ref)}
}

// pin returns the record of a reference for the plan.
func (v version) pin(ref reference) jobspec.Action {
	return jobspec.Action{
		Uses: ref.text, SHA: v.sha, Blob: v.blob.Digest, Name: ref.name(), URL: v.src.url, Repo: v.src.repo,
	}
}

// OpenWorkflow returns the files of the repository that has a reusable workflow, by the same rules as for an action.
// file is the path of the workflow that the event started.
func (r *Resolver) OpenWorkflow(ctx context.Context, file, uses string) (pipeline.Tree, jobspec.Action, error) {
	parsed, err := jobspec.ParseUses(uses)
	if err != nil {
		return nil, jobspec.Action{}, err
	}
	server := allowlist.DefaultServer(r.settings(), file)
	parsed.Server = cmp.Or(parsed.Server, server)
	ref := reference{parsed, uses}
	v, err := r.resolve(ctx, ref, server)
	if err != nil {
		return nil, jobspec.Action{}, err
	}
	pin := v.pin(ref)
	if !slices.Contains(r.workflows, pin) {
		r.workflows = append(r.workflows, pin)
		r.Logf("workflow %s is commit %s", uses, v.sha)
	}
	return dirTree(v.dir), pin, nil
}

// dirTree is the pipeline.Tree of a directory of the Store.
type dirTree string

func (d dirTree) open(path string) (*os.File, error) {
	f, err := os.OpenInRoot(string(d), path)
	if errors.Is(err, syscall.ENOTDIR) || errors.Is(err, fs.ErrNotExist) {
		return nil, fs.ErrNotExist
	}
	return f, err
}

func (d dirTree) ReadFile(path string) ([]byte, error) {
	f, err := d.open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // opened read-only
	data, err := io.ReadAll(io.LimitReader(f, maxFileSize+1))
	if errors.Is(err, syscall.EISDIR) {
		return nil, fs.ErrNotExist
	}
	return data, err
}

// maxFileSize is more than the readers of workflows and actions accept.
const maxFileSize = 16 << 20

func (d dirTree) ReadDir(path string) (map[string]fs.FileMode, error) {
	f, err := d.open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // opened read-only
	list, err := f.ReadDir(-1)
	if errors.Is(err, syscall.ENOTDIR) {
		return nil, fs.ErrNotExist
	}
	entries := make(map[string]fs.FileMode, len(list))
	for _, e := range list {
		entries[e.Name()] = e.Type()
	}
	return entries, err
}
