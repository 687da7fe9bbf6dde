package runner

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/pipeline"
)

// channelJob is a workflow's job as the node's side of the channel sees it.
type channelJob struct {
	*channel.Client
	fx   *archiveFixture
	task executor.Task
}

func (fx *archiveFixture) channelJob(scopes ...string) *channelJob {
	t := fx.task(pipeline.Job{Workflow: &jobspec.Spec{}}, nil)
	t.Work.Scopes = scopes
	client := &channel.Client{In: filepath.Join(t.Dir, "in"), Out: filepath.Join(t.Dir, "out"), Patience: time.Minute}
	if err := os.Mkdir(client.In, 0o755); err != nil {
		fx.t.Fatal(err)
	}
	return &channelJob{client, fx, t}
}

func (j *channelJob) serve() (finish func()) {
	return j.fx.serveChannel(j.fx.t.Context(), j.task, j.fx.logf)
}

func (j *channelJob) save(r channel.Request, content string) {
	j.fx.t.Helper()
	path := filepath.Join(j.Out, "tmp")
	j.fx.write(path, content)
	if err := j.Save(r, path); err != nil {
		j.fx.t.Fatal(err)
	}
}

// restore returns the matching key and the content of its cache, or "" for a miss.
func (j *channelJob) restore(r channel.Request) string {
	j.fx.t.Helper()
	r.Op = channel.RestoreCache
	response, err := j.Lookup(j.fx.t.Context(), r)
	if err != nil || !response.Found {
		return ""
	}
	data, err := os.ReadFile(filepath.Join(j.In, response.File))
	if err != nil {
		j.fx.t.Fatal(err)
	}
	return response.Key + "=" + string(data)
}

func TestWorkflowCachesFollowGitHubsRules(t *testing.T) {
	fx := newArchiveFixture(t)
	for scope, keys := range map[string]string{"main": "exact only-main", "branch": "exact-not deps deps-1 deps-2", "other": "x"} {
		j := fx.channelJob(scope, "main")
		for key := range strings.FieldsSeq(keys) {
			j.save(channel.Request{Key: key, Version: "v"}, scope)
			j.save(channel.Request{Key: key, Version: "v"}, "changed")
		}
		j.serve()() // the node was down until the job ended
	}
	j := fx.channelJob("branch", "main")
	defer j.serve()()
	for keys, want := range map[string]string{
		"exact": "exact-not=branch", "only-main": "only-main=main", "only-main deps-": "deps-2=branch",
		"new deps": "deps=branch", "new none only": "only-main=main", "x": "", "new": "",
	} {
		list := strings.Fields(keys)
		if got := j.restore(channel.Request{Key: list[0], RestoreKeys: list[1:], Version: "v"}); got != want {
			t.Errorf("%s restores %q, want %q", keys, got, want)
		}
	}
	if got := j.restore(channel.Request{Key: "deps", Version: "w"}) + j.restore(channel.Request{Key: "deps", Tools: true}); got != "" {
		t.Errorf("another version or the tool cache restores %q", got)
	}
	for key, want := range map[string]bool{"deps": true, "only-main": false, "dep": false} {
		if r, err := j.Lookup(t.Context(), channel.Request{Op: channel.CheckCache, Key: key, Version: "v"}); r.Found != want {
			t.Errorf("the check of %s returned %+v, %v", key, r, err)
		}
	}
	j.save(channel.Request{Key: "go", Tools: true}, "old")
	j.save(channel.Request{Key: "go", Tools: true}, "new")
	if got := j.restore(channel.Request{Key: "go", Tools: true}); got != "go=new" {
		t.Errorf("the tool cache restores %q", got)
	}
}

func TestLostWorkflowCacheIsDropped(t *testing.T) {
	fx := newArchiveFixture(t)
	j := fx.channelJob("main")
	j.save(channel.Request{Key: "k"}, "data")
	fx.blobStore.err = ErrNoBlob
	finish := j.serve()
	got := j.restore(channel.Request{Key: "k"})
	finish()
	if got != "" || len(fx.index.entries) != 0 {
		t.Errorf("restored %q, and the index has %v", got, fx.index.entries)
	}
}

func TestChannelResumesAfterARestart(t *testing.T) {
	fx := newArchiveFixture(t)
	j := fx.channelJob("main")
	ctx, exit := context.WithCancel(t.Context())
	finish := fx.serveChannel(ctx, j.task, fx.logf)
	j.save(channel.Request{Key: "before"}, "1")
	before := j.restore(channel.Request{Key: "before"})
	exit()
	finish()
	j.save(channel.Request{Key: "during"}, "2")
	finish = j.serve()
	during := j.restore(channel.Request{Key: "during"})
	finish()
	if before != "before=1" || during != "during=2" || len(fx.logLines) > 0 {
		t.Errorf("restored %q and %q, with the log %q", before, during, fx.logLines)
	}
}

func TestChannelRejectsInvalidRequests(t *testing.T) {
	fx := newArchiveFixture(t)
	fx.limits.Cache = 4
	j := fx.channelJob("main")
	outside := filepath.Join(t.TempDir(), "file")
	fx.write(outside, "node")
	const save = `{"op":"save_cache","key":"k"}`
	requests := []string{save, save, `{`, `{"op":"other"}`, `{"op":"save_cache","key":"a\u0000b"}`,
		strings.Repeat(" ", channel.MaxRequestSize) + save}
	for i, request := range requests {
		fx.write(filepath.Join(j.Out, channel.RequestFile(i+1)), request)
		if i > 1 {
			fx.write(filepath.Join(j.Out, channel.UploadFile(i+1)), "data")
		}
	}
	fx.write(filepath.Join(j.Out, channel.UploadFile(1)), "too large")
	if err := os.Symlink(outside, filepath.Join(j.Out, channel.UploadFile(2))); err != nil {
		t.Fatal(err)
	}
	j.serve()()
	for i := range requests {
		if r, err := channel.ReadJSON[channel.Response](j.In, channel.ResponseFile(i+1)); err != nil || r.Error == "" {
			t.Errorf("request %d has the response %+v, %v", i+1, r, err)
		}
	}
	if len(fx.index.entries) > 0 {
		t.Errorf("saved %v", fx.index.entries)
	}
}

func TestNodeLimitsTheNumberOfCaches(t *testing.T) {
	fx := newArchiveFixture(t)
	j := fx.channelJob("main")
	for n := 1; n <= channel.MaxCaches+5; n++ {
		fx.write(filepath.Join(j.Out, channel.RequestFile(n)), fmt.Sprintf(`{"op":"save_cache","key":"%d"}`, n))
		fx.write(filepath.Join(j.Out, channel.UploadFile(n)), fmt.Sprint(n))
	}
	j.serve()()
	if len(fx.index.entries) != channel.MaxCaches || len(fx.logLines) != 1 {
		t.Errorf("saved %d caches, with the log %q", len(fx.index.entries), fx.logLines)
	}
}

// upload writes the archive of an artifact whose files contain their own paths.
func (j *channelJob) upload(a channel.Artifact, entries ...archive.Entry) {
	j.fx.t.Helper()
	var out bytes.Buffer
	err := archive.Write(&out, archive.Limits{}, func(add func(archive.Entry, io.Reader) error) (err error) {
		for _, e := range entries {
			e.Subsets = cmp.Or(e.Subsets, a.Subset())
			content := ""
			if e.Link == "" {
				content, e.Size = e.Path, int64(len(e.Path))
			}
			err = errors.Join(err, add(e, strings.NewReader(content)))
		}
		return err
	})
	m, _ := channel.ReadJSON[channel.Manifest](j.Out, channel.ManifestFile)
	m.Uploaded, m.Deleted = append(m.Uploaded, a), []uint64{9}
	if err := errors.Join(err, channel.WriteJSON(j.Out, channel.ManifestFile, m)); err != nil {
		j.fx.t.Fatal(err)
	}
	j.fx.write(filepath.Join(j.Out, a.File()), out.String())
}

func equalWithoutPosition(got, want fsm.NamedArtifact) bool {
	got.Offset, got.Length = 0, 0
	return got == want
}

// fetch returns the paths in the archive that the node stages for an artifact.
func (j *channelJob) fetch(id uint64) (paths []string) {
	t := j.fx.t
	t.Helper()
	r, err := j.Fetch(t.Context(), id)
	data, readErr := os.ReadFile(filepath.Join(j.In, r.File))
	sum, listErr := archive.List(t.Context(), bytes.NewReader(data), archive.Limits{})
	if err := errors.Join(err, readErr, listErr); err != nil {
		t.Fatal(err)
	}

	for _, e := range sum.Entries {
		paths = append(paths, e.Path)
	}
	return paths
}

func TestDownloadReadsOnlyItsArtifact(t *testing.T) {
	fx := newArchiveFixture(t)
	first := fx.channelJob()
	for i, name := range []string{"a", "b", "c"} {
		first.upload(channel.Artifact{ID: uint64(i + 1), Name: name}, archive.Entry{Path: name + "/x"})
	}
	a := *fx.mustCollect(first.task, fsm.Outcome{Status: fsm.Passed}).Artifacts

	download := func(stored string, a fsm.Artifacts) {
		j := fx.channelJob()
		j.task.Work.Artifacts = map[string]fsm.Artifacts{"first": a}
		defer j.serve()()
		if got := j.fetch(2); !slices.Equal(got, []string{"b/x"}) {
			t.Errorf("%s: the job can read %q", stored, got)
		}
	}

	released := a
	released.Named = []fsm.NamedArtifact{{Name: "b", ID: 2}}
	download("without positions, as by a release", released)

	path, err := fx.blobs.Path(t.Context(), a.Archive)
	data, readErr := os.ReadFile(path)
	if err := errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	clear(data[:a.Named[1].Offset])
	clear(data[a.Named[2].Offset:])
	fx.write(path, string(data))
	download("with the other artifacts overwritten", a)
}

func TestArchiveIsVerifiedOnceForAllItsArtifacts(t *testing.T) {
	fx := newArchiveFixture(t)
	first := fx.channelJob()
	first.upload(channel.Artifact{ID: 1, Name: "a"}, archive.Entry{Path: "a/x"})
	first.upload(channel.Artifact{ID: 2, Name: "b"}, archive.Entry{Path: "b/x"})

	j := fx.channelJob()
	j.task.Work.Artifacts = map[string]fsm.Artifacts{"first": *fx.mustCollect(first.task, fsm.Outcome{Status: fsm.Passed}).Artifacts}
	defer j.serve()()
	j.fetch(1)

	fx.blobStore.err = errors.New("Path has hashed the whole archive again")
	if got := j.fetch(2); !slices.Equal(got, []string{"b/x"}) {
		t.Errorf("the job can read %q", got)
	}
}

func TestUploadsPassBetweenJobs(t *testing.T) {
	fx := newArchiveFixture(t)
	first := fx.channelJob()
	first.upload(channel.Artifact{ID: 1, Name: "a", Retention: time.Hour, Bytes: 99}, archive.Entry{Path: "a/x"})
	digest := "sha256:" + strings.Repeat("ab", 32)
	first.upload(channel.Artifact{ID: 2, Name: "a,b", Retention: 2 * time.Hour, Digest: digest}, archive.Entry{Path: "a,b/x"})
	o := fx.mustCollect(first.task, fsm.Outcome{Status: fsm.Failed})
	a := o.Artifacts
	want := []fsm.NamedArtifact{{Name: "a", Files: 1, Bytes: 3, ID: 1}, {Name: "a,b", Files: 1, Bytes: 5, ID: 2, Digest: digest}}
	if a == nil || !slices.EqualFunc(a.Named, want, equalWithoutPosition) || len(a.Archive.Holders) != 2 || a.ExpireAt != fx.now.Add(2*time.Hour) ||
		!slices.Equal(o.DeletedArtifacts, []uint64{9}) {
		t.Fatalf("the outcome is %+v, with the artifacts %+v", o, a)
	}

	j := fx.channelJob()
	j.task.Work.Artifacts = map[string]fsm.Artifacts{"first": *a}
	fx.mustFetchInputs(&j.task)
	listed, err := channel.ReadJSON[[]channel.Artifact](j.In, channel.ManifestFile)
	if len(listed) != 2 || listed[1].Digest != digest || j.task.Restore != nil {
		t.Errorf("the job sees %v, %v, and restores %v", listed, err, j.task.Restore)
	}
	defer j.serve()()
	if r, err := j.Fetch(t.Context(), 3); r.Found || err != nil {
		t.Errorf("an unknown artifact returned %+v, %v", r, err)
	}
	if got := j.fetch(2); !slices.Equal(got, []string{"a,b/x"}) {
		t.Errorf("the job can read %q", got)
	}
}

func TestUploadBesideADeclaredDirectoryOfItsName(t *testing.T) {
	fx := newArchiveFixture(t)
	first := fx.channelJob()
	first.task.Work.StateVersion = fsm.StateVersion
	first.task.Work.Spec.Artifacts = &pipeline.Artifacts{Paths: []string{"dist"}}
	dist := channel.Artifact{ID: 1, Name: "dist"}
	first.upload(dist, archive.Entry{Path: "dist/app"})
	if err := os.Link(filepath.Join(first.Out, dist.File()), filepath.Join(first.Out, executor.ArtifactsFile)); err != nil {
		t.Fatal(err)
	}

	j := fx.channelJob()
	j.task.Work.Artifacts = map[string]fsm.Artifacts{"first": *fx.mustCollect(first.task, fsm.Outcome{Status: fsm.Passed}).Artifacts}
	defer j.serve()()
	if got := j.fetch(1); !slices.Equal(got, []string{"dist.upload/app"}) {
		t.Errorf("the job can read %q", got)
	}
}

func TestAnotherRunGetsOnlyTheRequestedArtifact(t *testing.T) {
	fx := newArchiveFixture(t)
	first, dist := fx.channelJob(), channel.Artifact{ID: 1, Name: "dist", Retention: time.Hour}
	first.upload(dist, archive.Entry{Path: "dist/app"})
	first.upload(channel.Artifact{ID: 2, Name: "deleted", Retention: time.Hour}, archive.Entry{Path: "deleted/key"})
	stored := fx.mustCollect(first.task, fsm.Outcome{Status: fsm.Passed}).Artifacts.Archive
	fx.api = func(context.Context, fsm.AttemptRef, channel.APIRequest) (channel.APIResponse, *fsm.Blob, error) {
		return channel.APIResponse{Download: &dist}, &stored, nil
	}

	j := fx.channelJob()
	j.task.Work.StateVersion = fsm.StateVersion
	defer j.serve()()
	r, err := j.CallAPI(t.Context(), channel.APIRequest{})

	data, readErr := os.ReadFile(filepath.Join(j.In, r.File))
	sum, listErr := archive.List(t.Context(), bytes.NewReader(data), archive.Limits{})
	if err := errors.Join(err, readErr, listErr); err != nil || len(sum.Entries) != 1 || sum.Entries[0].Path != "dist/app" {
		t.Errorf("the job can read %+v, with the error %v", sum.Entries, err)
	}
}

func TestInvalidUploadsAreAnError(t *testing.T) {
	valid, file := channel.Artifact{ID: 1, Name: "a"}, archive.Entry{Path: "a/x"}
	for name, damage := range map[string]func(*channelJob){
		"another directory": func(j *channelJob) { j.upload(valid, archive.Entry{Path: "b/x"}) },
		"another artifact":  func(j *channelJob) { j.upload(valid, archive.Entry{Path: "a/x", Subsets: "b"}) },
		"link":              func(j *channelJob) { j.upload(valid, archive.Entry{Path: "a/x", Mode: fs.ModeSymlink, Link: "y"}) },
		"name":              func(j *channelJob) { j.upload(channel.Artifact{ID: 1, Name: "~"}, archive.Entry{Path: "~/x"}) },
		"digest":            func(j *channelJob) { j.upload(channel.Artifact{ID: 1, Name: "a", Digest: "sha256:"}, file) },
		"repeated name":     func(j *channelJob) { j.upload(valid, file); j.upload(channel.Artifact{ID: 2, Name: "a"}, file) },
		"manifest":          func(j *channelJob) { j.fx.write(filepath.Join(j.Out, channel.ManifestFile), "{") },
		"archive":           func(j *channelJob) { j.upload(valid); j.fx.write(filepath.Join(j.Out, valid.File()), "text") },
		"total size": func(j *channelJob) {
			j.fx.limits.Artifacts = 1000
			for id := range uint64(20) {
				j.upload(channel.Artifact{ID: id + 1, Name: fmt.Sprint(id)}, archive.Entry{Path: fmt.Sprint(id, "/x")})
			}
		},
	} {
		j := newArchiveFixture(t).channelJob()
		damage(j)
		o := j.fx.mustCollect(j.task, fsm.Outcome{Status: fsm.Passed})
		if o.Status != fsm.Errored || o.Cause != fsm.CauseConfig || o.Artifacts != nil || o.DeletedArtifacts != nil {
			t.Errorf("%s: the outcome is %+v", name, o)
		}
	}
	j := newArchiveFixture(t).channelJob()
	o := j.fx.mustCollect(j.task, fsm.Outcome{Status: fsm.Passed, Artifacts: &fsm.Artifacts{}, DeletedArtifacts: []uint64{1}})
	if o.Artifacts != nil || o.DeletedArtifacts != nil {
		t.Errorf("the journal's artifacts were kept: %+v", o)
	}
}

func TestOnlyJobsWithABuilderGetLayers(t *testing.T) {
	fx := newArchiveFixture(t)
	layers := channel.Request{Layers: true, Key: "a"}
	builds := fx.channelJob("main")
	builds.task.Work.Spec.Workflow.Docker = &jobspec.Docker{Builder: true}
	defer builds.serve()()
	builds.save(layers, "old")
	builds.save(layers, "new")
	if got := builds.restore(layers); got != "a=new" {
		t.Errorf("a job with a builder got %q", got)
	}

	fork := fx.channelJob("fork", "main")
	defer fork.serve()()
	for _, r := range []channel.Request{layers, {Tools: true, Key: "a"}, {Key: "a"}} {
		if got := fork.restore(r); got != "" {
			t.Errorf("%+v: a job without a builder got %q", r, got)
		}
	}
}
