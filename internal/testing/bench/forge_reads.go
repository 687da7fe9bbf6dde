package main

// This file has the parts of GitHub's API that read a repository. Like a request for a fetch, each request for git's
// data starts a process. Nothing is cached.

import (
	"context"
	"encoding/json"
	"hash/crc32"
	"net/http"
	"os/exec"
	"strings"

	"github.com/codepr/narwhal/api"
)

// connect is like "narwhal forge connect". The repositories that are added afterwards are linked to the forge.
func (f *forge) connect(ctx context.Context) error {
	_, err := f.bench.client.ConnectForge(ctx, api.NewConnection{URL: f.server.URL, Kind: "github", Token: forgeToken})
	return err
}

func repoID(name string) uint32 { return crc32.ChecksumIEEE([]byte(name)) }

func (f *forge) handleReads(mux *http.ServeMux) {
	const repo = "GET /api/v3/repos/{owner}/{name}"
	nameOf := func(r *http.Request) string { return r.PathValue("owner") + "/" + r.PathValue("name") }
	mux.HandleFunc("GET /api/v3/user", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-OAuth-Scopes", "repo")
		_ = json.NewEncoder(w).Encode(map[string]string{"login": "bench"})
	})
	mux.HandleFunc(repo, func(w http.ResponseWriter, r *http.Request) {
		name := nameOf(r)
		_ = json.NewEncoder(w).Encode(map[string]any{
			"id": repoID(name), "full_name": name, "clone_url": f.cloneURL(name), "default_branch": "main",
		})
	})
	// handle runs git with the request's object as its last argument.
	handle := func(path string, encode func(object string, output []byte) []byte, args ...string) {
		mux.HandleFunc(repo+path+"{object}", func(w http.ResponseWriter, r *http.Request) {
			f.apiReads.Add(1)
			cmd := exec.CommandContext(r.Context(), "git", args...)
			cmd.Dir, cmd.Args = f.dir(nameOf(r)), append(cmd.Args, "--end-of-options", r.PathValue("object"))
			output, err := cmd.Output()
			if err != nil {
				http.NotFound(w, r)
				return
			}
			_, _ = w.Write(encode(r.PathValue("object"), output))
		})
	}
	handle("/branches/", encodeBranch, "rev-list", "--max-count=1", "--format=%B")
	handle("/git/trees/", encodeTree, "ls-tree")
	handle("/git/blobs/", func(_ string, output []byte) []byte { return output }, "cat-file", "blob")
}

func encodeBranch(name string, output []byte) []byte {
	sha, message, _ := strings.Cut(strings.TrimPrefix(string(output), "commit "), "\n")
	commit := map[string]any{"sha": sha, "commit": map[string]string{"message": message}}
	body, _ := json.Marshal(map[string]any{"name": name, "commit": commit}) // strings cannot fail
	return body
}

func encodeTree(_ string, output []byte) []byte {
	var entries []map[string]string
	for line := range strings.Lines(string(output)) {
		fields := strings.Fields(line) // no name has a space
		entries = append(entries, map[string]string{"mode": fields[0], "sha": fields[2], "path": fields[3]})
	}
	body, _ := json.Marshal(map[string]any{"tree": entries}) // strings cannot fail
	return body
}
