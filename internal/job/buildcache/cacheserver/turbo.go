package cacheserver

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// turboHeaders are the headers of an upload that a download must return. The tag is the artifact's signature. An entry
// has them in its first line, encoded as a query.
var turboHeaders = []string{"X-Artifact-Tag", "X-Artifact-Duration", "X-Artifact-Sha", "X-Artifact-Dirty-Hash"}

const maxTurboHeaders = 4096

// newTurbo serves Turborepo's remote cache. It ignores the team in a request: the job decides the scope.
func newTurbo(e endpoint) (tool, error) {
	mux := http.NewServeMux()
	mux.Handle("GET /v8/artifacts/{key}", keyHandler(e.getArtifact))
	mux.Handle("PUT /v8/artifacts/{key}", keyHandler(e.putArtifact))
	mux.Handle("GET /v8/artifacts/status", fixedJSON(`{"status":"enabled"}`))
	mux.Handle("POST /v8/artifacts/events", fixedJSON(`{}`))
	// This is a query for many artifacts. The client sends HEAD for each one that the response leaves out.
	mux.Handle("POST /v8/artifacts", fixedJSON(`{}`))
	// With the option "preflight", the client sends its token only if this response allows it.
	mux.HandleFunc("OPTIONS /", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Access-Control-Allow-Headers", "Authorization")
	})
	env := func(getenv func(string) string) []string {
		if anySet(getenv, "TURBO_API", "TURBO_TOKEN", "VERCEL_ARTIFACTS_TOKEN") {
			return nil
		}
		env := []string{"TURBO_API=" + e.url, "TURBO_TOKEN=" + e.token}
		if !anySet(getenv, "TURBO_TEAM", "TURBO_TEAMID") {
			env = append(env, "TURBO_TEAM="+user) // without a team, the remote cache is off
		}
		return env
	}
	return tool{mux, env}, nil
}

func fixedJSON(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintln(w, text)
	}
}

func (e entries) putArtifact(w http.ResponseWriter, r *http.Request, key string) {
	headers := make(url.Values)
	for _, name := range turboHeaders {
		if value := r.Header.Get(name); value != "" {
			headers.Set(name, value)
		}
	}
	line := headers.Encode() + "\n"
	if len(line) > maxTurboHeaders {
		w.WriteHeader(http.StatusRequestHeaderFieldsTooLarge)
		return
	}
	e.receive(w, key, io.MultiReader(strings.NewReader(line), r.Body))
}

func (e entries) getArtifact(w http.ResponseWriter, r *http.Request, key string) {
	if r.Method == http.MethodHead {
		if _, found := e.store.Has(r.Context(), e.tool, key); !found {
			miss(w)
		}
		return
	}
	body, size, found := e.store.Get(r.Context(), e.tool, key)
	if !found {
		miss(w)
		return
	}
	defer body.Close()
	rest := bufio.NewReaderSize(io.LimitReader(body, size), maxTurboHeaders)
	line, err := rest.ReadSlice('\n')
	if err != nil {
		miss(w)
		return
	}
	headers, _ := url.ParseQuery(string(line[:len(line)-1])) // putArtifact has encoded it
	for _, name := range turboHeaders {
		if headers.Has(name) {
			w.Header().Set(name, headers.Get(name))
		}
	}
	send(w, rest, size-int64(len(line)))
}
