package api

import (
	"encoding/json"
	"errors"
	"net/http"

	"github.com/codepr/narwhal/fsm"
)

// SealsPath is the peer route on which nodes report sealed logs to the leader. It accepts a POST with a list of
// fsm.SealLog and returns a list of SealResult.
const SealsPath = nodePrefix + "/seals"

// maxSealsBody limits the request body, in bytes.
const maxSealsBody = 16 << 20

// SealResult is the outcome of recording one sealed log.
type SealResult string

// Values of SealResult.
const (
	SealRecorded SealResult = "entered"
	SealEarly    SealResult = "early"   // the attempt has not ended yet
	SealRejected SealResult = "refused" // the attempt is no longer in the state
)

func (h *peerHandler) recordSeals(w http.ResponseWriter, r *http.Request) {
	var seals []fsm.SealLog
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxSealsBody)).Decode(&seals); err != nil {
		problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err).write(w)
		return
	}
	commands := make([]fsm.Command, len(seals))
	for i := range seals {
		commands[i].SealLog = &seals[i]
	}
	results, err := h.proposer.ProposeAll(r.Context(), commands)
	if err != nil {
		h.writeError(w, err)
		return
	}
	resp := make([]SealResult, len(results))
	for i, result := range results {
		switch {
		case result.Err == nil:
			resp[i] = SealRecorded
		case errors.Is(result.Err, fsm.ErrNotEnded):
			resp[i] = SealEarly
		default:
			resp[i] = SealRejected
		}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(resp) // on a write error, the peer retries
}
