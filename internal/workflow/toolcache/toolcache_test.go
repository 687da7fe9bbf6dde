package toolcache

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startJob returns an empty tool cache whose node keeps caches in the directory store. end waits for the node.
func startJob(t *testing.T, store string) (c *Cache, end func()) {
	c = &Cache{Dir: t.TempDir(), Node: &channel.Client{In: store, Out: t.TempDir()}, Printf: t.Logf, DirVaries: true}
	c.Unpack = func(ctx context.Context, name string, opts archive.UnpackOptions) (archive.Summary, error) {
		content, err := os.ReadFile(filepath.Join(store, name))
		if err != nil {
			return archive.Summary{}, err
		}
		opts.OutsideLinks = true
		return archive.Unpack(ctx, bytes.NewReader(content), opts)
	}
	responses, _ := filepath.Glob(filepath.Join(store, "response-*"))
	for _, path := range responses {
		must(t, os.Remove(path))
	}
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() {
		for n := 1; backoff.Sleep(t.Context(), time.Millisecond); {
			r, err := channel.ReadJSON[channel.Request](c.Node.Out, channel.RequestFile(n))
			if err != nil {
				continue
			}
			if r.Op == channel.SaveCache {
				err = os.Rename(filepath.Join(c.Node.Out, channel.UploadFile(n)), filepath.Join(store, r.Key))
			}
			_, missing := os.Stat(filepath.Join(store, r.Key))
			response := channel.Response{Found: missing == nil, File: r.Key}
			if err := errors.Join(err, channel.WriteJSON(store, channel.ResponseFile(n), response)); err != nil {
				t.Error(err)
			}
			n++
		}
	})
	return c, func() {
		_, err := c.Node.Lookup(t.Context(), channel.Request{Key: "none"})
		must(t, err)
	}
}

func addTool(t *testing.T, dir, tool, program string) {
	t.Helper()
	bin := filepath.Join(dir, tool, "bin")
	must(t, errors.Join(os.MkdirAll(bin, 0o755), os.WriteFile(filepath.Join(bin, "tool"), []byte(program), 0o755),
		os.WriteFile(filepath.Join(dir, tool+markerSuffix), nil, 0o644)))
}

func TestJobsRestoreOnlyTheToolsThatTheyAskFor(t *testing.T) {
	store := t.TempDir()
	for _, job := range []struct{ uses, env, restored, installs string }{
		{"actions/setup-go@v5", "INPUT_GO-VERSION=1.25", "", "go/1.25.1/x64"},
		{"actions/setup-go@v5", "INPUT_GO-VERSION=1.26", "", "go/1.26.0/x64"},
		{"actions/setup-go@v6", "INPUT_GO-VERSION=1.25 INPUT_TOKEN=t INPUT_ARCHITECTURE=", "go/1.25.1/x64", "lint/1/x64"},
		{"actions/setup-go@v5", "INPUT_GO-VERSION=1.25", "go/1.25.1/x64 lint/1/x64", "go/1.25.2/x64"},
		{"actions/setup-go@v5", "INPUT_GO-VERSION=1.25", "go/1.25.2/x64 lint/1/x64", ""},
		{"actions/setup-go@v5", "INPUT_GO-VERSION=1.26", "go/1.26.0/x64", ""},
		{"actions/setup-go@v5", "INPUT_GO-VERSION=1.26 ImageOS=alpine3", "", ""},
		{"acme/release@v1", "INPUT_GO-VERSION=1.26", "", "release/2/x64"},
		{"acme/release@v1", "INPUT_GO-VERSION=1.26", "release/2/x64", ""},
	} {
		c, end := startJob(t, store)
		save := c.Restore(t.Context(), job.uses, strings.Fields(job.env))
		if got := strings.Join(list(c.Dir), " "); got != job.restored {
			t.Errorf("%+v: restored %q", job, got)
		}
		if job.installs != "" {
			addTool(t, c.Dir, job.installs, "program")
		}
		save()
		end()
	}
}

func TestOtherActionsCauseNoLookup(t *testing.T) {
	c := &Cache{Dir: t.TempDir()} // it has no node
	c.Restore(t.Context(), "actions/github-script@v8", []string{"INPUT_SCRIPT=version", "NODE_VERSION=24"})()
}

func TestSeededAndUnportableToolsAreNotSaved(t *testing.T) {
	store, seed := t.TempDir(), t.TempDir()
	addTool(t, seed, "go/1.26.0/x64", "seeded")
	c, end := startJob(t, store)
	must(t, c.Seed(seed))
	save := c.Restore(t.Context(), "acme/setup@v1", nil)
	if data, err := os.ReadFile(filepath.Join(c.Dir, "go/1.26.0/x64/bin/tool")); string(data) != "seeded" {
		t.Errorf("the seeded tool has %q, %v", data, err)
	}
	addTool(t, c.Dir, "Python/3.14.0/x64", "#!"+c.Dir+"/Python/3.14.0/x64/bin/python")
	addTool(t, c.Dir, "node/24.0.0/x64", "saved")
	save()
	end()

	next, _ := startJob(t, store)
	next.Restore(t.Context(), "acme/setup@v1", nil)
	if got := strings.Join(list(next.Dir), " "); got != "node/24.0.0/x64" {
		t.Errorf("restored %q", got)
	}
}

func TestRestoreKeepsPresentTools(t *testing.T) {
	store := t.TempDir()
	c, end := startJob(t, store)
	save := c.Restore(t.Context(), "acme/setup@v1", nil)
	addTool(t, c.Dir, "go/1.26.0/x64", "saved")
	save()
	end()

	next, _ := startJob(t, store)
	addTool(t, next.Dir, "go/1.26.0/x64", "present")
	next.Restore(t.Context(), "acme/setup@v1", nil)
	if data, err := os.ReadFile(filepath.Join(next.Dir, "go/1.26.0/x64/bin/tool")); string(data) != "present" {
		t.Errorf("the tool has %q, %v", data, err)
	}
}

func TestRepeatedActionUnpacksOnlyMissingTools(t *testing.T) {
	const tool = "go/1.26.0/x64"
	store := t.TempDir()
	for job, wantUnpacks := range []int{0, 1} { // the first job installs the tool
		c, end := startJob(t, store)
		unpacks, unpack := 0, c.Unpack
		c.Unpack = func(ctx context.Context, name string, opts archive.UnpackOptions) (archive.Summary, error) {
			unpacks++
			return unpack(ctx, name, opts)
		}

		save := c.Restore(t.Context(), "acme/setup@v1", nil)
		if job == 0 {
			addTool(t, c.Dir, tool, "program")
		}
		save()
		c.Restore(t.Context(), "acme/setup@v1", nil)()
		if unpacks != wantUnpacks {
			t.Errorf("job %d unpacked %d times; want %d", job, unpacks, wantUnpacks)
		}

		must(t, os.RemoveAll(filepath.Join(c.Dir, "go")))
		c.Restore(t.Context(), "acme/setup@v1", nil)()
		if got := strings.Join(list(c.Dir), " "); got != tool {
			t.Errorf("job %d has %q after it has deleted the tool and repeated the action", job, got)
		}
		end()
	}
}
