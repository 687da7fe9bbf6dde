package engineclient

// This file reads the messages with which the engine responds to a pull, a load or a build. It sends a successful status
// first, so only these messages tell whether the operation has failed.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// Message reports the progress of an operation.
type Message struct {
	Output   string   `json:"stream"` // text that a build has printed
	Status   string   `json:"status"`
	Layer    string   `json:"id"`
	Progress Progress `json:"progressDetail"`
}

// Progress counts the bytes of a layer.
type Progress struct {
	Current int64 `json:"current"`
	Total   int64 `json:"total"`
}

// Error is a failure that the engine has reported.
type Error string

// Error implements error.
func (e Error) Error() string { return string(e) }

// ReadMessages calls onMessage for each message. It returns an Error if the engine reports a failure, and another error
// if the response is invalid or incomplete.
func ReadMessages(response io.Reader, onMessage func(Message)) error {
	decoder := json.NewDecoder(response)
	for {
		// The client's own type lacks "error", which older engines can send alone.
		var next struct {
			Message
			Error       string // deprecated since API 1.48
			ErrorDetail struct{ Message string }
		}

		err := decoder.Decode(&next)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the engine's response: %w", err)
		}

		if text := cmp.Or(next.Error, next.ErrorDetail.Message); text != "" {
			return Error(text)
		}
		onMessage(next.Message)
	}
}
