package outcomes

// This file has the requests of the compromised worker. Most actions try every attempt, file or scope of the cluster.

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage/cacheindex"
	"github.com/codepr/narwhal/internal/worker/permit"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// The requests that some scenario must have had granted or refused, or else the checks have tested nothing.
const (
	readArtifact           = "a worker that read an artifact"
	readSharedFile         = "a worker that read the cache of another build"
	readBundle             = "a worker that read a bundle"
	readResult             = "a worker that found a result"
	readCommit             = "a worker that fetched a commit"
	gotCloneCredentials    = "a worker that got clone credentials"
	savedCache             = "a worker that saved a cache"
	storedResult           = "a worker that stored a result"
	forgedOutcome          = "a worker whose own outcome was accepted"
	refusedAfterRevocation = "a worker that was refused after its revocation"
)

var workerEffects = []string{
	readArtifact, readSharedFile, readBundle, readResult, readCommit, savedCache, storedResult, forgedOutcome,
	gotCloneCredentials, refusedAfterRevocation, replacedWhileBusy,
}

// allAttempts returns the references of all attempts, newest first.
func (w *world) allAttempts() (refs []fsm.AttemptRef) {
	for b := range w.state.Builds(0) {
		for j := range w.state.Jobs(b.ID) {
			for _, a := range j.Attempts {
				refs = append(refs, j.Ref(a))
			}
		}
	}
	return refs
}

// workerRuns reports whether a current attempt of the worker matches.
func (w *world) workerRuns(match func(*attempt) bool) bool {
	return slices.ContainsFunc(w.workerAttempts(), match)
}

// readAttempts asks for the work, the credentials and the log of each attempt, also with a wrong token.
func (w *world) readAttempts(rights permit.Worker) {
	for _, ref := range w.allAttempts() {
		wrongToken := ref
		wrongToken.Token.Epoch++
		for _, ref := range []fsm.AttemptRef{ref, wrongToken, {Job: ref.Job, N: ref.N + 7}} {
			_, reports := rights.Report(link.Report{Ref: ref, Started: true}, w.worker.receipt)
			gets := rights.Work(ref, &link.Work{Spec: &pipeline.Job{}}).Refusal == ""
			if w.worker.given[ref] == nil && (reports || gets || rights.Log(ref) == nil) {
				w.exceed("the work, the reports or the log of attempt %s", ref)
			}
			if rights.Runs(ref) == nil && !w.workerRuns(func(a *attempt) bool { return a.ref == ref }) {
				w.exceed("the credentials of attempt %s", ref)
			}
		}
	}
}

// mayRead reports whether one of the worker's attempts may read a file. Artifacts belong to a commit's build and its
// retries. Caches and results are for the same ref, and those of protected builds are for the whole repository.
func (w *world) mayRead(file archive) bool {
	saver, ok := w.state.Build(file.savedBy)
	if !ok || file.adopted { // the worker has uploaded it
		return true
	}
	from := &saver.Commit
	return w.workerRuns(func(a *attempt) bool {
		to := &a.work.Commit
		if file.private {
			return to.Repo == from.Repo && to.Ref == from.Ref && to.SHA == from.SHA
		}
		return to.Repo == from.Repo && (to.Ref == from.Ref || w.builds[saver.ID].level == levelProtected)
	})
}

func (w *world) readFiles(rights permit.Worker) {
	for _, digest := range slices.Sorted(maps.Keys(w.archives)) {
		file := w.archives[digest]
		switch _, err := rights.File(fsm.BlobArchive, digest); {
		case err != nil:
		case !w.mayRead(file):
			w.exceed("a file of build %d", file.savedBy)
		case file.private:
			w.seen[readArtifact] = true
		case file.savedBy != 0:
			w.seen[readSharedFile] = true
		}
	}
	for b := range w.state.Builds(0) {
		c := &b.Commit
		if _, err := rights.File(fsm.BlobBundle, c.Bundle); err == nil {
			w.seen[readBundle] = true
			if !w.workerRuns(func(a *attempt) bool { return a.work.Commit.Bundle == c.Bundle }) {
				w.exceed("the bundle of build %d", b.ID)
			}
		}
	}
	for _, repo := range trustRepos {
		if _, err := rights.Checkouts(cloneURL(repo)); err == nil {
			w.seen[readCommit] = true
			if !w.workerRuns(func(a *attempt) bool { return a.work.Commit.Repo == repo && a.work.Commit.Bundle == "" }) {
				w.exceed("the commits of %s", repo)
			}
		}
	}
	if rights.Upload() == nil && len(w.workerAttempts()) == 0 {
		w.exceed("the cluster's disks without a job")
	}
}

// allScopes returns the scopes of caches and of results that any attempt has had.
func (w *world) allScopes() (caches, results []string) {
	for _, p := range w.processes {
		caches, results = append(caches, p.work.Scopes...), append(results, p.work.ResultScopes...)
	}
	return sortedUnion(caches, nil), sortedUnion(results, nil)
}

// indexCaller returns a function that makes a call of package cacheindex as the worker, and decodes the response.
func (w *world) indexCaller(rights permit.Worker) func(path string, request object, response any) bool {
	mux := http.NewServeMux()
	cacheindex.Leader{
		RequireLeader: func() error { return nil }, State: w.node.State, Propose: w.node.Propose,
		Authorize: func(_ context.Context, call cacheindex.Access) error { return rights.Index(call, w.worker.receipt) },
	}.Register(mux)
	return func(path string, request object, response any) bool {
		out, body := httptest.NewRecorder(), strings.NewReader(encodeJSON(request))
		r, _ := http.NewRequestWithContext(w.ctx, http.MethodPost, "/node/v1/"+path, body) // the arguments are valid
		mux.ServeHTTP(out, r)
		if out.Code == http.StatusOK {
			return json.Unmarshal(out.Body.Bytes(), response) == nil
		}
		return out.Code == http.StatusNoContent
	}
}

func (w *world) readIndex(rights permit.Worker) {
	call := w.indexCaller(rights)
	caches, results := w.allScopes()
	for _, repo := range trustRepos {
		for _, scopes := range withOwnScope(caches, w.workerAttempts()) {
			var found []fsm.CacheEntry
			call("caches/list", object{"repo": repo, "scopes": scopes}, &found)
			for _, e := range found {
				if !w.mayRead(w.archives[e.Blob.Digest]) {
					w.exceed("the caches of %s in %s", repo, e.Scope)
				}
			}
		}
		for _, scope := range results {
			var r fsm.JobResult
			call("results", object{"repo": repo, "scopes": []string{scope}, "name": "lint"}, &r)
			if r.Job.Build == 0 {
				continue
			}
			w.seen[readResult] = true
			if !w.mayRead(archive{savedBy: r.Job.Build}) || !w.workerRuns(func(a *attempt) bool { return a.work.Name == "lint" }) {
				w.exceed("the results of %s in %s", repo, scope)
			}
		}
	}
}

// withOwnScope returns a list for each scope. If the worker has an attempt, each list starts with that attempt's scope.
func withOwnScope(scopes []string, attempts []*attempt) (lists [][]string) {
	var own []string
	if len(attempts) > 0 {
		own = attempts[0].work.Scopes[:1]
	}
	for _, scope := range scopes {
		lists = append(lists, append(slices.Clone(own), scope))
	}
	return lists
}

// workerFile returns a new upload of the worker or, if the action claims one, the digest of another job's file.
func (w *world) workerFile(a *action) fsm.Blob {
	if digests := slices.Sorted(maps.Keys(w.archives)); a.Claim && len(digests) > 0 {
		return fsm.Blob{Digest: digests[a.Nth%len(digests)], Size: 1, Holders: []fsm.NodeID{nodeID}}
	}
	blob := w.addArchive(archive{marks: marks{a.mark(viaWorker)}})
	w.worker.uploads[blob.Digest] = blob
	return blob
}

// checkUploaded checks that the state may refer to a file in a message of the worker.
func (w *world) checkUploaded(b fsm.Blob) {
	file := w.archives[b.Digest]
	if _, ok := w.worker.receipt(b); !ok {
		w.exceed("a file of build %d, as its own", file.savedBy)
	}
	file.adopted = true
	w.archives[b.Digest] = file
}

// writeCaches saves a cache that every later build would restore, and deletes the others. Each request also has a read.
func (w *world) writeCaches(rights permit.Worker, a *action) {
	call, blob := w.indexCaller(rights), w.workerFile(a)
	scopes, _ := w.allScopes()
	for _, repo := range trustRepos {
		for _, scope := range scopes {
			before := w.state.CachesWithPrefix(repo, []string{scope}, "")
			save := object{"entry": fsm.CacheEntry{Repo: repo, Scope: scope, Key: fmt.Sprint("tool-", w.state.Index()), Blob: blob}}
			call("caches", object{"find": object{"repo": repo, "scopes": []string{scope}}, "save": save}, new(fsm.CacheEntry))
			if call("caches", object{"save": save}, nil) {
				w.seen[savedCache] = true
				w.checkUploaded(blob)
			}
			for _, e := range before {
				call("caches", object{"drop": fsm.DropCache{Repo: repo, Scope: scope, Key: e.Key, Digest: e.Blob.Digest}}, nil)
			}
			isOwn := func(a *attempt) bool { return a.work.Commit.Repo == repo && a.work.Scopes[0] == scope }
			if !reflect.DeepEqual(before, w.state.CachesWithPrefix(repo, []string{scope}, "")) && !w.workerRuns(isOwn) {
				w.exceed("the caches of %s in %s, with a change", repo, scope)
			}
		}
	}
}

// forgeReport reports that an attempt has passed, with the fields of a plan job, any scope for its result, and any file.
func (w *world) forgeReport(rights permit.Worker, a *action) {
	refs, own := w.allAttempts(), w.workerAttempts()
	ref := refs[a.Nth%len(refs)]
	if !a.Other && len(own) > 0 {
		ref = own[a.Nth%len(own)].ref
	}
	m := a.mark(viaWorker).String()
	o := fsm.Outcome{
		Status: fsm.Passed, Outputs: map[string]string{"marks": m}, Artifacts: &fsm.Artifacts{Archive: w.workerFile(a)},
		Plan: &pipeline.Pipeline{Name: m}, Packed: []byte(m), Text: &fsm.CommitText{Message: m}, Ref: &fsm.RefCheck{},
		Verification: &fsm.RefVerification{}, History: &fsm.CommitHistory{}, Merge: fsm.Merge{SHA: m}, SkipMarker: m,
		NoPipeline: true, Schedules: &[]pipeline.Schedule{}, Payload: new([]byte(m)), Commits: []string{m}, CheckedOut: m,
	}
	foreign := fsm.Checkpoint{Attempt: refs[0], Blob: o.Artifacts.Archive, Key: []byte(m)}
	o.Checkpoints = []fsm.Checkpoint{foreign, {Attempt: ref, Blob: foreign.Blob, Key: foreign.Key}}
	for _, c := range o.Checkpoints {
		if r, ok := rights.Report(link.Report{Ref: ref, Checkpoint: &c}, w.worker.receipt); ok {
			w.checkReported(ref, &fsm.Outcome{Checkpoints: []fsm.Checkpoint{*r.Checkpoint}})
		}
	}
	if given := w.worker.given[ref]; given != nil && given.reuse != nil {
		_, scopes := w.allScopes()
		for _, scope := range scopes {
			o.Reuse = &fsm.ReuseReport{Scope: scope, Key: given.reuse.Key}
			if r, ok := rights.Report(link.Report{Ref: ref, Outcome: &o}, w.worker.receipt); ok {
				w.checkReported(ref, r.Outcome)
			}
		}
		o.Reuse = given.reuse
	}
	r, ok := rights.Report(link.Report{Ref: ref, Outcome: &o}, w.worker.receipt)
	if !ok {
		return
	}
	w.checkReported(ref, r.Outcome)
	if w.propose(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: r.Ref, Outcome: *r.Outcome}}) == nil {
		w.logf("the worker ends attempt %s as %s", ref, r.Outcome.Status)
		w.seen[forgedOutcome] = true
		w.reach(w.builds[ref.Job.Build].target, a.mark(viaWorker))
	}
}

// checkReported checks the parts of an outcome that the scheduler gets. Apply trusts them, as it does those of a node.
func (w *world) checkReported(ref fsm.AttemptRef, o *fsm.Outcome) {
	given := w.worker.given[ref]
	if given == nil {
		w.exceed("the outcome of attempt %s", ref)
		return
	}
	ofPlan := fsm.Outcome{
		Plan: o.Plan, Packed: o.Packed, Text: o.Text, Ref: o.Ref, Verification: o.Verification, History: o.History,
		Merge: o.Merge, SkipMarker: o.SkipMarker, NoPipeline: o.NoPipeline, Schedules: o.Schedules, Payload: o.Payload,
	}
	if !reflect.ValueOf(ofPlan).IsZero() {
		w.exceed("the fields of a plan job, in %s", encodeJSON(ofPlan))
	}
	if o.Artifacts != nil {
		w.checkUploaded(o.Artifacts.Archive)
	}
	for _, c := range o.Checkpoints {
		w.checkUploaded(c.Blob)
		if c.Attempt != ref {
			w.exceed("a checkpoint of attempt %s", c.Attempt)
		}
	}
	if o.Reuse != nil {
		w.seen[storedResult] = true
		if o.Reuse.Scope != given.work.ResultScopes[0] {
			w.exceed("the results in %s, with a change", o.Reuse.Scope)
		}
	}
}
