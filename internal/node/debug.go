package node

import (
	"encoding/json"
	"net/http"
	"net/http/pprof"
	"runtime"

	"github.com/codepr/narwhal/internal/lib/stage"
)

// debugHandler serves /debug/status, which shows what each loop is doing, and Go's profiles under /debug/pprof/.
func debugHandler(version string) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /debug/status", func(w http.ResponseWriter, _ *http.Request) {
		loops, err := stage.Status()
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		out := json.NewEncoder(w)
		out.SetIndent("", "  ")
		_ = out.Encode(struct { // fails only if the client has disconnected
			Version    string             `json:"version"`
			Goroutines int                `json:"goroutines"`
			Loops      []stage.LoopStatus `json:"loops"`
		}{version, runtime.NumGoroutine(), loops})
	})
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	return mux
}
