package results

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

const (
	getEntry      = "CacheService/GetCacheEntryDownloadURL"
	createEntry   = "CacheService/CreateCacheEntry"
	finalizeEntry = "CacheService/FinalizeCacheEntryUpload"
)

func TestCacheV2(t *testing.T) {
	j := startJob(t, Config{}).startNode()
	if miss := j.twirp(200, getEntry, `{"key":"k","version":"v"}`); miss.field("ok") != "false" {
		t.Errorf("a miss is %s", miss.body)
	}
	url := j.twirp(200, createEntry, `{"key":"k","version":"v"}`).field("signed_upload_url")
	for _, block := range []string{"Qg%3D%3D:stale", "Qg%3D%3D:world", "QQ%3D%3D:hello ", "Qw%3D%3D:unused"} {
		id, text, _ := strings.Cut(block, ":")
		j.do(201, "PUT", url+"&comp=block&blockid="+id, text)
	}
	j.do(400, "PUT", url+"&comp=blocklist", `<BlockList><Latest>RA==</Latest></BlockList>`)
	j.do(201, "PUT", url+"&comp=blocklist",
		`<?xml version="1.0" encoding="UTF-8"?><BlockList><Latest>QQ==</Latest><Uncommitted>Qg==</Uncommitted></BlockList>`)
	j.twirp(200, finalizeEntry, `{"key":"k","version":"v","size_bytes":"11"}`)
	j.twirp(409, createEntry, `{"key":"k","version":"v"}`)
	j.twirp(200, createEntry, `{"key":"k","version":"other"}`)

	hit := j.twirp(200, getEntry, `{"key":"new","restore_keys":["k"],"version":"v"}`)
	url = hit.field("signed_download_url")
	if got := j.do(200, "GET", url, "").body; got != "hello world" || hit.field("matched_key") != "k" {
		t.Errorf("restored %q from %s", got, hit.body)
	}
	if length := j.do(200, "HEAD", url, "").header.Get("Content-Length"); length != "11" {
		t.Errorf("HEAD returned the length %s", length)
	}
	for _, header := range []string{"Range", "x-ms-range"} {
		if got := j.do(206, "GET", url, "", header, "bytes=6-8").body; got != "wor" {
			t.Errorf("%s returned %q", header, got)
		}
	}
}

func TestCacheV1(t *testing.T) {
	j := startJob(t, Config{}).startNode()
	const api = "_apis/artifactcache/"
	j.do(204, "GET", api+"cache?keys=k&version=v", "")
	url := api + "caches/" + j.do(201, "POST", api+"caches", `{"key":"k","version":"v","cacheSize":11}`).field("cacheId")
	j.do(400, "PATCH", url, "world")
	j.do(204, "PATCH", url, "world", "Content-Range", "bytes 6-10/*")
	j.do(400, "POST", url, `{"size":5}`) // the first part is missing
	j.do(204, "PATCH", url, "hello ", "Content-Range", "bytes 0-5/*")
	j.do(204, "POST", url, `{"size":11}`)
	j.do(409, "POST", api+"caches", `{"key":"k","version":"v"}`)
	hit := j.do(200, "GET", api+"cache?keys=new%2Ck&version=v", "")
	if got := j.do(200, "GET", hit.field("archiveLocation"), "").body; got != "hello world" || hit.field("cacheKey") != "k" {
		t.Errorf("restored %q from %s", got, hit.body)
	}
}

func TestInvalidCachesAreRejected(t *testing.T) {
	j := startJob(t, Config{CacheLimit: int64(len(archive.CacheMarker)) + 4}).startNode()
	for _, body := range []string{
		`{`, `{"key":""}`, `{"key":"a,b"}`, `{"key":"` + strings.Repeat("k", 513) + `"}`,
		`{"key":"k","restore_keys":["1","2","3","4","5","6","7","8","9","10"]}`,
	} {
		j.twirp(400, getEntry, body)
	}
	j.twirp(404, finalizeEntry, `{"key":"k"}`)
	j.do(400, "POST", "_apis/artifactcache/caches", `{"key":"k","cacheSize":5}`)
	url := j.twirp(200, createEntry, `{"key":"k"}`).field("signed_upload_url")
	j.do(413, "PUT", url, "12345")
	j.do(201, "PUT", url+"&comp=block&blockid=a", "123")
	j.do(413, "PUT", url+"&comp=block&blockid=b", "45")
	j.do(413, "PUT", url+"&comp=blocklist", `<BlockList><Latest>a</Latest><Latest>a</Latest></BlockList>`)
	j.do(201, "PUT", url+"&comp=blocklist", `<BlockList><Latest>a</Latest></BlockList>`)
	j.twirp(400, finalizeEntry, `{"key":"k","size_bytes":4}`)
	if hit := j.twirp(200, getEntry, `{"key":"k"}`); hit.field("ok") != "false" {
		t.Errorf("an incomplete cache was saved: %s", hit.body)
	}
}

func TestCachesMissAndUploadsSucceedWhileTheNodeIsDown(t *testing.T) {
	j := startJob(t, Config{})
	j.node.Patience = 10 * time.Millisecond
	if miss := j.twirp(200, getEntry, `{"key":"k"}`); miss.field("ok") != "false" || !j.warned("not responding") {
		t.Errorf("got %s, with the warnings %q", miss.body, j.warnings)
	}
	j.do(201, "PUT", j.twirp(200, createEntry, `{"key":"k"}`).field("signed_upload_url"), "data")
	j.twirp(200, finalizeEntry, `{"key":"k","size_bytes":"4"}`)
	data, err := os.ReadFile(filepath.Join(j.node.Out, channel.UploadFile(3)))
	if err != nil || string(data) != archive.CacheMarker+"data" {
		t.Errorf("the node finds %q, %v", data, err)
	}
}
