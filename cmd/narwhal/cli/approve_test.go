package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// decide runs cmd against a fake node whose job has the given number of attempts. It returns the URLs of the POST
// requests.
func decide(t *testing.T, cmd *cobra.Command, attempts int, args ...string) (sent []string, err error) {
	t.Helper()
	j := api.Job{ID: fsm.JobID{Build: 4, Seq: 2}, Name: "ship", Status: fsm.Queued}
	for n := range attempts {
		j.Attempts = append(j.Attempts, api.Attempt{N: n + 1})
	}
	return decideWith(t, cmd, j, args...)
}

// decideWith is like decide, for a node that responds to every GET request with the given build or job.
func decideWith[T api.Build | api.Job](t *testing.T, cmd *cobra.Command, response T, args ...string) (sent []string, err error) {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			sent = append(sent, r.URL.String())
			_, _ = io.WriteString(w, "{}")
			return
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(response); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(s.Close)
	cmd.SetArgs(append(args, "--addr", s.URL, "--token", "t"))
	cmd.SetOut(io.Discard)
	cmd.SetErr(io.Discard)
	err = cmd.ExecuteContext(t.Context())
	return sent, err
}

// A build's number stands for the commit of a fork, and never for a manual job.
func TestApprovingABuildRequiresAFork(t *testing.T) {
	for fork, want := range map[bool][]string{true: {"/api/v1/jobs/4.0/approve"}, false: nil} {
		sent, err := decideWith(t, approveCommand(), api.Build{ID: 4, Fork: fork, AwaitingApproval: fork}, "4")
		if !slices.Equal(sent, want) || (err == nil) != fork {
			t.Errorf("fork = %v: sent %q, error %v; want %q", fork, sent, err, want)
		}
	}
}

// A step decision names the attempt that the client saw, so that it cannot apply to an attempt that started later.
func TestStepDecisionIncludesAttempt(t *testing.T) {
	for verb, cmd := range map[string]*cobra.Command{"approve": approveCommand(), "reject": rejectCommand()} {
		sent, err := decide(t, cmd, 2, "4.2", "--step", "roll out")
		if want := []string{"/api/v1/jobs/4.2/" + verb + "?attempt=2&step=roll+out"}; err != nil ||
			!slices.Equal(sent, want) {
			t.Errorf("%s sent %q, want %q: %v", verb, sent, want, err)
		}
	}
	sent, err := decide(t, approveCommand(), 0, "4.2", "--step", "ship")
	if err == nil || !strings.Contains(err.Error(), "narwhal why 4.2") || len(sent) > 0 {
		t.Errorf("job without attempts: sent %q, error %v; want no request and a hint", sent, err)
	}
}
