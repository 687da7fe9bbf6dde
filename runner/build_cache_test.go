package runner

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/buildcache/packstore"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/pipeline"
)

func (c *fakeCaches) List(_ context.Context, repo string, scopes []string, prefix string) ([]fsm.CacheEntry, error) {
	return slices.DeleteFunc(slices.Clone(c.entries), func(e fsm.CacheEntry) bool {
		return e.Repo != repo || !slices.Contains(scopes, e.Scope) || !strings.HasPrefix(e.Key, prefix)
	}), c.err
}

// compile runs a job that reads the entry "key" and then sets it. It returns what it has read.
func (fx *archiveFixture) compile(name, image, value string, scopes ...string) string {
	fx.t.Helper()
	j := fx.channelJob(scopes...)
	j.task.Work.Spec = &pipeline.Job{Name: name, Image: image, BuildCache: []string{"go"}}
	defer j.serve()()
	store := packstore.Open(fx.t.Context(), packstore.Config{Node: j.Client, In: j.In, Printf: fx.t.Logf})
	defer store.Close()
	var found []byte
	if body, _, ok := store.Get(fx.t.Context(), "go", "key"); ok {
		found, _ = io.ReadAll(body)
		body.Close()
	}
	if value != "" {
		if err := store.Put("go", "key", strings.NewReader(value)); err != nil {
			fx.t.Fatal(err)
		}
	}
	return string(found)
}

func TestBuildCacheScopes(t *testing.T) {
	fx := newArchiveFixture(t)
	for i, step := range []struct{ name, image, writes, scopes, want string }{
		{"build", "go", "main 1", "main", ""},
		{"build", "go", "branch", "branch main", "main 1"},
		{"build", "go", "main 2", "main", "main 1"},
		{"build", "go", "", "branch main", "branch"},
		{"test", "go", "", "other main", "main 2"},
		{"build", "alpine", "", "main", ""},
	} {
		if got := fx.compile(step.name, step.image, step.writes, strings.Fields(step.scopes)...); got != step.want {
			t.Errorf("job %d read %q, want %q", i+1, got, step.want)
		}
	}
	if len(fx.index.entries) != 4 {
		t.Errorf("want a pack and an index in each of two scopes, got %+v", fx.index.entries)
	}
}

// A job can write any request.
func TestBuildCacheRequestsStayInTheirScope(t *testing.T) {
	fx := newArchiveFixture(t)
	fx.compile("build", "go", "main", "main")
	j := fx.channelJob("branch", "main")
	j.task.Work.Spec = &pipeline.Job{Name: "build", Image: "go", BuildCache: []string{"go"}}
	for _, e := range fx.index.entries {
		for _, key := range []string{e.Key, e.Key[strings.LastIndex(e.Key, "/")+1:]} {
			err := errors.Join(j.Post(channel.Request{Op: channel.DeletePack, Key: key}, ""),
				j.Post(channel.Request{Op: channel.DeleteIndex, Key: key}, ""))
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	j.serve()()
	if got := fx.compile("build", "go", "", "main"); got != "main" {
		t.Errorf("main read %q", got)
	}

	workflow := fx.channelJob("main")
	defer workflow.serve()()
	if _, err := workflow.Lookup(t.Context(), channel.Request{Op: channel.FetchIndexes}); err != nil {
		t.Errorf("a job with actions did not get the indexes: %v", err)
	}

	without := fx.channelJob("main")
	without.task.Work.Spec = &pipeline.Job{}
	defer without.serve()()
	if _, err := without.Lookup(t.Context(), channel.Request{Op: channel.FetchIndexes}); err == nil {
		t.Error("a job without a build cache got the indexes")
	}
}

func TestBuildCacheKeepsItsIndexIfAPackIsNotSaved(t *testing.T) {
	fx := newArchiveFixture(t)
	fx.compile("build", "go", "first", "main")
	large := make([]byte, 4000)
	rand.Read(large)
	fx.limits.Cache = int64(len(large)) / 2
	fx.compile("build", "go", string(large), "main")
	if got := fx.compile("build", "go", "", "main"); got != "first" || !fx.logContains("cannot save the new entries") {
		t.Errorf("read %.20q, log %q", got, fx.logLines)
	}
}
