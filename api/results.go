package api

import (
	"encoding/json"
	"net/http"

	"github.com/codepr/narwhal/fsm"
)

// ResultsPath is the peer route on which the leader looks up the results of jobs with "reuse". It accepts a POST with
// a FindResult.
const ResultsPath = nodePrefix + "/results"

// FindResult holds the arguments of fsm.State.JobResult. If nothing matches, the response is 204.
type FindResult struct {
	Repo   string   `json:"repo"`
	Scopes []string `json:"scopes"`
	Name   string   `json:"name"`
	Key    string   `json:"key"`
}

func (h *peerHandler) findResult(w http.ResponseWriter, r *http.Request) {
	var f FindResult
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&f); err != nil {
		problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err).write(w)
		return
	}
	findOnLeader(h, w, func(s *fsm.State) (*fsm.JobResult, bool) { return s.JobResult(f.Repo, f.Scopes, f.Name, f.Key) })
}
