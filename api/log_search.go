package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

// maxSearches limits concurrent searches, to leave CPU for the node's other work.
const maxSearches = 2

// maxSearchResults limits the line numbers in a response.
const maxSearchResults = 10_000

// FoundLines is the result of a log search.
type FoundLines struct {
	Lines    []int `json:"lines" doc:"Numbers of the first 10,000 matching lines, starting at 1"`
	Total    int   `json:"total" doc:"Total number of matching lines"`
	Searched int   `json:"searched" doc:"Number of lines searched"`
	// Missing is a message for users.
	Missing string `json:"missing,omitempty" doc:"Why part of the log could not be searched"`
}

type searchInput struct {
	ID      string `path:"id" example:"42.1"`
	Text    string `query:"q" required:"true" minLength:"1" maxLength:"1000" doc:"Text to search for; case and color codes are ignored"`
	Attempt int    `query:"attempt" minimum:"1" doc:"Attempt number; defaults to the current attempt"`
}

func (h *logHandler) registerSearch(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "search-log", Method: http.MethodGet, Path: prefix + "/jobs/{id}/logs/search", Tags: []string{"logs"},
		Summary: "Search the log of a job", Middlewares: reg.routed(onReplica),
	}, h.searchLog)
}

func (h *logHandler) searchLog(ctx context.Context, in *searchInput) (*struct{ Body FoundLines }, error) {
	id, err := fsm.ParseJobID(in.ID)
	if err != nil {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	a, ok, prob := logRequest{job: id, attempt: in.Attempt}.find(stateOf(ctx))
	if prob != nil {
		return nil, prob
	}
	out := FoundLines{Lines: []int{}}
	if !ok {
		return &struct{ Body FoundLines }{out}, nil
	}
	log, err := h.indexes.index(ctx, id, a, 0)
	if errors.Is(err, errNoLog) && log.Lines() == 0 {
		return nil, h.reader.logNotFound(id, a)
	}
	if err != nil && log.Lines() == 0 {
		return nil, problem(http.StatusServiceUnavailable, CodeNodeUnreachable, "%s", err)
	}
	if err != nil {
		out.Missing = err.Error()
	}
	select {
	case h.searches <- struct{}{}:
		defer func() { <-h.searches }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	found, total, err := log.Find(ctx, in.Text, maxSearchResults)
	if err != nil {
		return nil, err // the client has disconnected
	}
	out.Lines, out.Total, out.Searched = append(out.Lines, found...), total, log.Lines()
	return &struct{ Body FoundLines }{out}, nil
}
