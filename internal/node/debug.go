package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/pprof"
	"path"
	"runtime"
	profiles "runtime/pprof"
	"slices"
	"strings"

	"github.com/google/pprof/profile"
)

// The labels of a loop's goroutines.
const (
	stageLabel = "stage"
	loopLabel  = "loop"
)

// ours begins the names of narwhal's own functions.
const ours = "github.com/codepr/narwhal/"

// debugHandler answers below /debug/: what the loops do, and Go's own profiles.
func debugHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /debug/status", func(w http.ResponseWriter, _ *http.Request) {
		loops, err := loopsNow()
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		out := json.NewEncoder(w)
		out.SetIndent("", "  ")
		_ = out.Encode(struct { // the client has gone: there is nobody to tell
			Version    string `json:"version"`
			Goroutines int    `json:"goroutines"`
			Loops      []loop `json:"loops"`
		}{version, runtime.NumGoroutine(), loops})
	})
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	return mux
}

// loop is one of a stage, and where its goroutines stand.
type loop struct {
	Stage string  `json:"stage"`
	Loop  string  `json:"loop"`
	At    []stand `json:"at"`
}

// stand is where some of a loop's goroutines stand: the innermost of narwhal's own
// functions, and what that waits in.
type stand struct {
	Goroutines int64  `json:"goroutines"`
	In         string `json:"in"`
	Waits      string `json:"waits,omitempty"`
}

// loopsNow reads from the runtime what the loops do: nothing has to be kept for it, and it
// is true of a loop that hangs too.
func loopsNow() ([]loop, error) {
	var buf bytes.Buffer
	if err := profiles.Lookup("goroutine").WriteTo(&buf, 0); err != nil {
		return nil, fmt.Errorf("read goroutines: %w", err)
	}
	p, err := profile.Parse(&buf)
	if err != nil {
		return nil, fmt.Errorf("read goroutines: %w", err)
	}
	found := make(map[[2]string]map[stand]int64)
	for _, s := range p.Sample {
		stage, name := strings.Join(s.Label[stageLabel], ""), strings.Join(s.Label[loopLabel], "")
		if name == "" {
			continue // a library's own
		}
		key := [2]string{stage, name}
		if found[key] == nil {
			found[key] = make(map[stand]int64)
		}
		found[key][place(s)] += s.Value[0]
	}
	out := []loop{}
	for key, at := range found {
		l := loop{Stage: key[0], Loop: key[1]}
		for where, n := range at {
			where.Goroutines = n
			l.At = append(l.At, where)
		}
		slices.SortFunc(l.At, func(a, b stand) int { return cmp.Or(cmp.Compare(b.Goroutines, a.Goroutines), cmp.Compare(a.In, b.In)) })
		out = append(out, l)
	}
	slices.SortFunc(out, func(a, b loop) int { return cmp.Or(cmp.Compare(a.Stage, b.Stage), cmp.Compare(a.Loop, b.Loop)) })
	return out, nil
}

// place finds the innermost line of narwhal's own in a stack, whose first entry is the
// innermost.
func place(s *profile.Sample) (at stand) {
	for _, location := range s.Location {
		for _, line := range location.Line {
			name := line.Function.Name
			if own, ok := strings.CutPrefix(name, ours); ok {
				at.In = fmt.Sprintf("%s (%s:%d)", own, path.Base(line.Function.Filename), line.Line)
				return at
			}
			if !strings.HasPrefix(name, "runtime.") || name == "runtime.selectgo" || name == "runtime.chanrecv1" {
				at.Waits = name
			}
		}
	}
	return at
}
