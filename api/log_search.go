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
	Lines    []int `json:"lines" doc:"Their numbers, from 1: the first 10,000"`
	Total    int   `json:"total" doc:"How many there are"`
	Searched int   `json:"searched" doc:"How many lines the log has now"`
	// Missing is a message for users.
	Missing string `json:"missing,omitempty" doc:"Why a part of the log could not be searched"`
}

type searchInput struct {
	ID      string `path:"id" example:"42.1"`
	Text    string `query:"q" required:"true" minLength:"1" maxLength:"1000" doc:"What to look for, in whatever case; colours are not in its way"`
	Attempt int    `query:"attempt" minimum:"1" doc:"The current one where left out"`
}

func (h *logHandler) registerSearch(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "search-log", Method: http.MethodGet, Path: prefix + "/jobs/{id}/logs/search", Tags: []string{"logs"},
		Summary: "Find the lines of a job's log that have a text", Middlewares: reg.routed(onReplica),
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
