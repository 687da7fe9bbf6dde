package results

import (
	"fmt"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

const sccacheVersion = "sccache-v0.10.0"

func TestSccacheNeedsNoRequestToTheNodeForAnEntry(t *testing.T) {
	j := startJob(t, Config{}).startNode()

	var compilers sync.WaitGroup
	for compiler := range 8 {
		compilers.Go(func() {
			for file := range 20 {
				key := fmt.Sprintf("sccache/%d/%d", compiler, file)
				if j.cacheURL(key, sccacheVersion) != "" {
					t.Errorf("%s exists before it is saved", key)
				}

				j.saveCache(key, sccacheVersion, key)
				if got := j.do(200, "GET", j.cacheURL(key, sccacheVersion), "").body; got != key {
					t.Errorf("%s has %q", key, got)
				}
			}
		})
	}
	compilers.Wait()

	if j.cacheURL("sccache/0/0", "sccache-v0.11.0") != "" {
		t.Error("another version of sccache finds an entry")
	}
	if requests, _ := filepath.Glob(filepath.Join(j.node.Out, "request-*")); len(requests) != 1 {
		t.Errorf("the node got %d requests, want only the one for the indexes", len(requests))
	}
}

func TestTheFirstOfTwoEqualCompilationsIsSaved(t *testing.T) {
	j := startJob(t, Config{}).startNode()
	const name = `"key":"sccache/a","version":"` + sccacheVersion + `"`

	url := j.twirp(200, createEntry, "{"+name+"}").field("signed_upload_url")
	j.twirp(409, createEntry, "{"+name+"}")
	j.do(201, "PUT", url, "x")
	j.twirp(200, finalizeEntry, "{"+name+`,"size_bytes":1}`)

	hit := j.do(200, "GET", "_apis/artifactcache/cache?keys=sccache/a&version="+sccacheVersion, "")
	if got := j.do(200, "GET", hit.field("archiveLocation"), "").body; got != "x" {
		t.Errorf("restored %q", got)
	}
}

func TestCachesAboveTheLimitArePacked(t *testing.T) {
	j := startJob(t, Config{}).startNode()
	for i := range channel.MaxCaches {
		j.saveCache(strconv.Itoa(i), "v", "ordinary")
	}
	j.saveCache("last", "v", "packed")

	for key, want := range map[string]string{"last": "packed", "missing": "ordinary"} {
		hit := j.protobuf(200, getEntry, textField(2, key)+textField(3, "0")+textField(4, "v"))
		if got := j.do(200, "GET", hit[2], "").body; got != want {
			t.Errorf("%s restores %q, want %q", key, got, want)
		}
	}
}
