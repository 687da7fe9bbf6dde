package permit

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/storage/cacheindex"
	"github.com/codepr/narwhal/sched"
)

// Upload returns an error unless the worker may store a file.
func (w Worker) Upload() error {
	for range w.jobs() {
		return nil
	}
	return ErrDenied
}

// File returns a file that the worker may read, with its holders. kind is fsm.BlobArchive or fsm.BlobBundle.
func (w Worker) File(kind fsm.BlobKind, digest string) (fsm.Blob, error) {
	for b, j := range w.jobs() {
		var readable []fsm.Blob
		switch kind {
		case fsm.BlobBundle:
			readable = slices.Collect(b.Commit.Bundles())
		case fsm.BlobArchive:
			readable = w.archives(b, j)
		default:
		}
		if i := slices.IndexFunc(readable, func(b fsm.Blob) bool { return b.Digest == digest }); i >= 0 {
			return readable[i], nil
		}
	}
	return fsm.Blob{}, ErrDenied
}

// archives returns the artifacts, checkpoints, actions, caches and reusable artifacts that a job may read.
func (w Worker) archives(b *fsm.Build, j *fsm.Job) (all []fsm.Blob) {
	a, _ := j.Current()
	work := sched.Work(w.state, j.Ref(a))
	if work.Refusal != "" {
		return nil
	}
	for _, artifacts := range work.Artifacts {
		all = append(all, artifacts.Archive)
	}
	for _, c := range work.Checkpoints {
		all = append(all, c.Blob)
	}
	all = append(all, actions(j, w.state.JobGrant(b, j).Includes)...)
	for _, e := range w.state.CachesWithPrefix(j.Repo, work.Scopes, "") {
		all = append(all, e.Blob)
	}
	if len(work.ResultScopes) == 0 {
		return all
	}
	for ref, blob := range w.state.Blobs() {
		if ref.Kind == fsm.BlobCache && ref.Repo == j.Repo && slices.Contains(work.ResultScopes, ref.Scope) {
			all = append(all, blob)
		}
	}
	return all
}

// actions returns the archives of a job's actions that are public, its repository's own, or still granted to it.
func actions(j *fsm.Job, granted []grant.Include) (all []fsm.Blob) {
	spec := j.Spec.StepRuntime()
	if spec == nil {
		return nil
	}
	for _, a := range spec.Actions {
		isGranted := slices.ContainsFunc(granted, func(in grant.Include) bool { return in.Repo == a.Repo })
		if a.Blob != "" && (a.Repo == "" || a.Repo == j.Repo || isGranted) {
			all = append(all, fsm.Blob{Digest: a.Blob})
		}
	}
	return all
}

// Index returns an error unless one of the worker's attempts may make a call to the index of caches and results. It
// replaces the call's file with the one that the worker has uploaded.
func (w Worker) Index(call cacheindex.Access, uploaded Receipts) error {
	if call.Blob != nil {
		stored, ok := uploaded(*call.Blob)
		if !ok {
			return fmt.Errorf("%w: it has not uploaded the cache's file", ErrDenied)
		}
		*call.Blob = stored
	}
	if r, ok := w.state.RenamedRepo(call.Repo); ok { // the job began before the rename
		call.Repo = r.Name
	}
	for b, j := range w.jobs() {
		if j.Repo != call.Repo || call.Result != "" && call.Result != j.Name {
			continue
		}
		g := w.state.JobGrant(b, j)
		allowed := g.CacheScopes
		switch {
		case call.Result != "":
			allowed = g.ResultScopes
		case call.Write:
			allowed = allowed[:min(1, len(allowed))]
		}
		if !slices.ContainsFunc(call.Scopes, func(scope string) bool { return !slices.Contains(allowed, scope) }) {
			return nil
		}
	}
	return ErrDenied
}
