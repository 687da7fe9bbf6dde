package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

func TestIncompleteLogDoesNotHideOtherLogs(t *testing.T) {
	b := api.Build{ID: 4}
	for _, id := range []fsm.JobID{{Build: 4, Seq: 1}, {Build: 4, Seq: 2}, {Build: 4, Seq: 3}} {
		b.Jobs = append(b.Jobs, api.Job{ID: id, Status: fsm.Passed, Attempts: []api.Attempt{{N: 1}}})
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/api/v1/builds/4", func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(b) })
	mux.HandleFunc("/api/v1/jobs/{id}/logs", func(w http.ResponseWriter, r *http.Request) {
		switch r.PathValue("id") {
		case "4.1":
			w.Header().Set(api.HeaderMissing, "4.1 lacks bytes")
		case "4.2":
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusNotFound)
			_ = json.NewEncoder(w).Encode(api.Problem{Status: 404, Code: api.CodeNotFound, Detail: "4.2 has no log"})
			return
		}
		_, _ = io.WriteString(w, r.PathValue("id")+"\n")
	})
	s := httptest.NewServer(mux)
	defer s.Close()
	for _, args := range [][]string{{"4"}, {"4.1", "4.2", "4.3"}} {
		var out strings.Builder
		cmd := logsCommand()
		cmd.SilenceUsage = true
		cmd.SetArgs(append(args, "--addr", s.URL, "--token", "t"))
		cmd.SetOut(&out)
		cmd.SetErr(io.Discard)
		err := cmd.ExecuteContext(t.Context())
		if out.String() != "4.1\n4.3\n" {
			t.Errorf("logs %v printed %q, want the logs of 4.1 and 4.3", args, out.String())
		}
		if err == nil || !strings.Contains(err.Error(), "4.1 lacks bytes") || !strings.Contains(err.Error(), "4.2 has no log") {
			t.Errorf("logs %v returned %v, want the errors of 4.1 and 4.2", args, err)
		}
	}
}
