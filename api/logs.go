package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/joblog"
)

// HeaderNextOffset gives the offset at which to continue reading a log. It is a trailer if the response is longer
// than 1 MiB.
const HeaderNextOffset = "X-Narwhal-Next-Offset"

// HeaderMissing, if present, explains why the response lacks part of the log. Like HeaderNextOffset, it is a
// header or a trailer.
const HeaderMissing = "X-Narwhal-Missing"

const maxBufferedLog = 1 << 20 // bytes

// logHandler serves and searches job logs.
type logHandler struct {
	*responder
	indexes *logIndexCache
	reader  *logReader

	pingInterval time.Duration

	searches chan struct{} // semaphore for concurrent searches
}

func (h *logHandler) register(reg *registrar) {
	format := &huma.Param{Name: "format", In: "query", Schema: &huma.Schema{Type: "string", Enum: []any{"text", "ndjson"}}}
	reg.handle(&huma.Operation{
		OperationID: "read-log", Method: http.MethodGet, Path: prefix + "/jobs/{id}/logs", Tags: []string{"logs"},
		Summary:    "Get the log of a job",
		Parameters: append(logParams(), format),
		Description: "Returns plain text, or one JSON object {time, step, text, offset} per line. " + HeaderNextOffset +
			" gives the offset for the next request. If part of the log is unavailable, " + HeaderMissing +
			" and a last line explain why. The two headers are trailers if the log is longer than 1 MiB.",
		Responses: textResponse("text/plain", "Log contents"),
	}, onReplica, h.readLog)
	h.registerSearch(reg)
	h.registerCause(reg)
	reg.peer.HandleFunc(peerLogPattern, h.sendLog)
}

// logParams documents the parameters that parseLogRequest reads, except format.
func logParams() []*huma.Param {
	return []*huma.Param{
		{Name: "id", In: "path", Required: true, Schema: &huma.Schema{Type: "string"}, Example: "42.1"},
		{
			Name: "attempt", In: "query",
			Description: "Attempt number, starting at 1; defaults to the current attempt",
			Schema:      &huma.Schema{Type: "integer"},
		},
		{
			Name: "offset", In: "query",
			Description: "Byte offset to start at, from an earlier response",
			Schema:      &huma.Schema{Type: "integer", Format: "int64"},
		},
	}
}

// logRequest holds the parameters of the routes that read and stream logs.
type logRequest struct {
	job     fsm.JobID
	attempt int // 0 means the current attempt; a stream then continues with later ones
	offset  int64
	ndjson  bool
	html    bool
}

func parseLogRequest(r *http.Request) (logRequest, *Problem) {
	var q logRequest
	var err error
	if q.job, err = fsm.ParseJobID(r.PathValue("id")); err != nil {
		return q, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	if text := r.URL.Query().Get("attempt"); text != "" {
		if q.attempt, err = strconv.Atoi(text); err != nil || q.attempt < 1 {
			return q, problem(http.StatusUnprocessableEntity, CodeInvalid, "attempt: must be a positive number")
		}
	}
	if text := r.URL.Query().Get("offset"); text != "" {
		if q.offset, err = strconv.ParseInt(text, 10, 64); err != nil || q.offset < 0 {
			return q, problem(http.StatusUnprocessableEntity, CodeInvalid,
				"offset: must be a non-negative number, such as the %s of an earlier response", HeaderNextOffset)
		}
	}
	switch r.URL.Query().Get("format") {
	case "", "text":
	case "ndjson":
		q.ndjson = true
	case "html":
		q.html = true
	default:
		return q, problem(http.StatusUnprocessableEntity, CodeInvalid, "format: must be text, ndjson or, for streams, html")
	}
	return q, nil
}

// find returns the requested attempt. ok is false if the job has no attempts yet.
func (q logRequest) find(s *fsm.State) (a fsm.Attempt, ok bool, err *Problem) {
	j, found := s.Job(q.job)
	if !found {
		return a, false,
			problem(http.StatusNotFound, CodeNotFound, "job %s not found: see the jobs of build %d", q.job, q.job.Build)
	}
	n := q.attempt
	if n == 0 {
		n = len(j.Attempts)
	}
	if n > len(j.Attempts) {
		return a, false,
			problem(http.StatusNotFound, CodeNotFound, "attempt not found: job %s has %s",
				q.job, display.Count(len(j.Attempts), "attempt"))
	}
	if n == 0 {
		return a, false, nil
	}
	return j.Attempts[n-1], true, nil
}

// readLog serves the current contents of a log.
func (h *logHandler) readLog(w http.ResponseWriter, r *http.Request) {
	q, prob := parseLogRequest(r)
	if prob == nil && q.html {
		prob = problem(http.StatusUnprocessableEntity, CodeInvalid,
			"format: must be text or ndjson; html is only for streams")
	}
	if prob != nil {
		prob.write(w)
		return
	}
	a, ok, prob := q.find(stateOf(r.Context()))
	if prob != nil {
		prob.write(w)
		return
	}
	out := logWriter{w: w, next: q.offset, ndjson: q.ndjson, running: !a.Status.Terminal()}
	var incomplete *incompleteLog
	if ok {
		for line, err := range joblog.Join(h.reader.lines(r.Context(), q.job, a, q.offset, false)) {
			if err == nil {
				err = out.line(line)
			}
			if errors.As(err, &incomplete) {
				break
			}
			if err != nil && !(errors.Is(err, errNoLog) && mayLackLog(a)) {
				out.fail(h, q, a, err)
				return
			}
		}
	}
	if incomplete != nil { // in the body, because a downloaded file has no headers
		if !incomplete.uncertain { // clients treat the header as an error
			out.missing = incomplete.Error()
		}
		notice := joblog.Line{Time: a.EndedAt, Step: joblog.Narwhal, Text: incomplete.Error(), Offset: out.next}
		_ = out.line(notice) // as in end
	}
	out.end()
}

// mayLackLog reports whether a missing log is normal for a: the attempt is unfinished and may not have started, or
// it finished without output.
func mayLackLog(a fsm.Attempt) bool { return !a.Status.Terminal() || logSize(a) == 0 }

// logWriter buffers up to maxBufferedLog bytes before it sends the response header. Short logs can then report their
// next offset in a header, and their errors as a Problem.
type logWriter struct {
	w          http.ResponseWriter
	ndjson     bool
	next       int64
	buf        bytes.Buffer
	headerSent bool
	running    bool // the attempt has not ended
	unfinished bool // the last line was written without a newline
	// missing explains why the end of the log is unavailable.
	missing string
}

func (lw *logWriter) line(l joblog.Line) error {
	lw.next = l.Offset
	if lw.ndjson {
		if err := json.NewEncoder(&lw.buf).Encode(l); err != nil {
			return err
		}
	} else {
		if lw.unfinished {
			lw.buf.WriteByte('\n')
		}
		lw.buf.WriteString(l.Text)
		// The response for the next offset continues a partial line, unless the attempt has ended.
		if lw.unfinished = l.Partial && lw.running; !lw.unfinished {
			lw.buf.WriteByte('\n')
		}
	}
	if lw.buf.Len() < maxBufferedLog {
		return nil
	}
	if !lw.headerSent {
		lw.w.Header().Set("Trailer", HeaderNextOffset+", "+HeaderMissing)
		lw.begin()
	}
	return lw.flush()
}

func (lw *logWriter) begin() {
	contentType := "text/plain; charset=utf-8"
	if lw.ndjson {
		contentType = "application/x-ndjson"
	}
	lw.w.Header().Set("Content-Type", contentType)
	lw.w.WriteHeader(http.StatusOK)
	lw.headerSent = true
}

func (lw *logWriter) flush() error {
	_, err := lw.w.Write(lw.buf.Bytes())
	lw.buf.Reset()
	return err
}

func (lw *logWriter) end() {
	lw.w.Header().Set(HeaderNextOffset, strconv.FormatInt(lw.next, 10)) // becomes a trailer if the header was sent
	if lw.missing != "" {
		lw.w.Header().Set(HeaderMissing, lw.missing)
	}
	if !lw.headerSent {
		lw.begin()
	}
	_ = lw.flush() // an error means that the client has disconnected
}

// fail responds with a Problem. If part of the log was already sent, it aborts the connection instead, so that the
// client does not take the truncated log as complete.
func (lw *logWriter) fail(h *logHandler, q logRequest, a fsm.Attempt, err error) {
	if lw.headerSent {
		panic(http.ErrAbortHandler)
	}
	if errors.Is(err, errNoLog) {
		h.reader.logNotFound(q.job, a).write(lw.w)
		return
	}
	h.writeError(lw.w, err)
}

// sendLog serves this node's copy of a log to another node.
func (h *logHandler) sendLog(w http.ResponseWriter, r *http.Request) {
	job, err := fsm.ParseJobID(r.PathValue("job"))
	attempt, errN := strconv.Atoi(r.PathValue("attempt"))
	offset, errO := strconv.ParseInt(r.URL.Query().Get("offset"), 10, 64)
	follow, errF := strconv.ParseBool(r.URL.Query().Get("follow"))
	epoch, errE := strconv.ParseUint(cmp.Or(r.URL.Query().Get("epoch"), "0"), 10, 64)
	if err := errors.Join(err, errN, errO, errF, errE); err != nil {
		problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err).write(w)
		return
	}
	// The status code must be sent before the first line, so check first that the log exists.
	probe, err := h.reader.local(epoch).Open(job, attempt, offset)
	if err != nil {
		problem(http.StatusNotFound, CodeNotFound, "%s", errNoLog).write(w)
		return
	}
	_ = probe.Close()
	w.Header().Set("Content-Type", "application/x-ndjson")
	out := newStreamWriter(w, func() string { return "\n" }, h.pingInterval)
	defer out.close()
	for line, err := range h.reader.localLines(r.Context(), logRef{job, attempt, offset, follow, epoch}) {
		if err != nil {
			if !errors.Is(err, context.Canceled) {
				h.log.Warn("sending log to peer failed", "job", job, "attempt", attempt, "error", err)
			}
			panic(http.ErrAbortHandler) // abort, so that the peer does not take the truncated log as complete
		}
		if out.json(line) != nil {
			return
		}
	}
}
