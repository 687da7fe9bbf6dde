package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/lib/clock"
)

const (
	// enqueueTimeout limits the wait for the leader or the broker. GitHub times out after ten seconds.
	enqueueTimeout = 8 * time.Second
)

// HeaderDelivery is the response header with the delivery's ID in the inbox.
const HeaderDelivery = "X-Narwhal-Delivery"

// Hooks serves the webhooks: POST /hooks/github, /hooks/gitlab, /hooks/gitea and /commit.
type Hooks struct {
	config Config
	flags  Config // config without the settings of any repository
	queue  Queue
	record Record
	log    *slog.Logger
	mux    *http.ServeMux
	budget *bodyBudget
}

// Record configures storage and replay of deliveries. The zero value stores nothing.
type Record struct {
	Inbox *inbox.Inbox
	// Again builds a commit even if it was built before. Calls with the same key create one build.
	Again func(ctx context.Context, c fsm.Commit, key string) (Receipt, error)
	// Verified is called for each webhook of a forge that has a valid signature, before the response. Optional.
	Verified func(ctx context.Context, repo string)

	// Clock decides when a delivery is too old to retry. If it is nil, the host's clock does.
	Clock *clock.Clock
}

// NewHooks returns the webhook handler. It sends every accepted commit and deletion to queue.
func NewHooks(config Config, queue Queue, record Record, log *slog.Logger) (*Hooks, error) {
	if err := config.Validate(); err != nil {
		return nil, fmt.Errorf("configure webhooks: %w", err)
	}
	h := &Hooks{config: config.withDefaults(), queue: queue, record: record, log: log, mux: http.NewServeMux()}
	h.flags = h.config
	h.budget = &bodyBudget{free: budgetBodies * h.config.MaxBody}
	for path := range providers {
		h.mux.HandleFunc("POST "+path, h.serve)
	}
	h.mux.HandleFunc("POST /commit", h.serve)
	return h, nil
}

// ServeHTTP implements http.Handler.
func (h *Hooks) ServeHTTP(w http.ResponseWriter, r *http.Request) { h.mux.ServeHTTP(w, r) }

// parsedEvent is the content of a webhook: a commit to build, a deleted ref, or the reason for ignoring it.
type parsedEvent struct {
	commit  fsm.Commit
	deleted *Deletion
	ignored string
	warning string // shown with the outcome of an accepted commit
}

func (e *parsedEvent) repo() string {
	if e.deleted != nil {
		return e.deleted.Repo
	}
	return e.commit.Repo
}

func (e *parsedEvent) check(protocols []string) error {
	switch {
	case e.ignored != "":
		return nil
	case e.deleted != nil:
		return CheckDeletion(*e.deleted)
	default:
		return CheckCommit(e.commit, protocols)
	}
}

// httpError is an error with an HTTP status and a message for the sender.
type httpError struct {
	status int
	detail string
}

func (e *httpError) Error() string { return e.detail }

func httpErrorf(status int, format string, args ...any) error {
	return &httpError{status: status, detail: fmt.Sprintf(format, args...)}
}

// serve is where a webhook enters. It authenticates, stores and enqueues the delivery, and then responds.
func (h *Hooks) serve(w http.ResponseWriter, r *http.Request) {
	forge := providerFor(r.URL.Path, r.Header)
	d := inbox.Delivery{
		At: time.Now().UTC(), Path: r.URL.Path, Event: oneLine(r.Header.Get(forge.eventHeader), 40),
		ForgeID: forge.deliveryID(r.Header), Type: oneLine(r.Header.Get("Content-Type"), 100),
	}
	scoped, body := h.authenticate(w, r, forge, &d)
	if scoped == nil {
		return
	}
	storeErr := h.store(w, &d, body)
	o, err := scoped.process(r.Context(), &d, body, "")
	if storeErr == nil {
		h.recordOutcome(&d, o)
	} else { // the local disk may be full; the leader or broker can still store the commit
		h.deliveryLog(&d).Error("cannot store webhook; it will not be listed and cannot be replayed", "error", storeErr)
	}
	if h.record.Verified != nil && forge != &genericProvider && o.Status != inbox.Waiting {
		h.record.Verified(r.Context(), d.Repo)
	}
	h.respond(w, &d, o, err)
}

// authenticate reads the body and verifies the sender. It returns the result of forRepo, or nil if it has responded.
func (h *Hooks) authenticate(w http.ResponseWriter, r *http.Request, forge *provider, d *inbox.Delivery) (*Hooks, []byte) {
	received := unverifiedBody{budget: h.budget}
	defer received.release()
	if err := h.receive(w, r, forge, d, &received); err != nil {
		h.reject(w, d, err)
		return nil, nil
	}
	scoped, stale, err := h.forRepo(r.Context(), d.Repo)
	if err != nil {
		h.hold(w, r, d, received.data, err)
		return nil, nil
	}
	if d.By == "" {
		scoped, err = h.verifyTarget(r.Context(), scoped, r.Header, forge, d, received.data)
	}
	switch {
	case err == nil && stale && !scoped.acceptsWithoutLeader(d):
		h.holdAndWait(w, r, d, received.data)
	case err == nil:
		return scoped, received.data
	case stale, errors.Is(err, ErrNoSettings): // the secret may have changed, and most forges do not repeat a rejected webhook
		h.hold(w, r, d, received.data, ErrNoSettings)
	default:
		h.reject(w, d, err)
	}
	return nil, nil
}

// receive reads the size-limited body. It parses only the repository name, which selects the secret. It sets d.By if
// the request has a valid token and needs no signature.
func (h *Hooks) receive(w http.ResponseWriter, r *http.Request, forge *provider, d *inbox.Delivery, body *unverifiedBody) error {
	// Check for credentials before reading the body, so that anonymous requests use no memory.
	token, trusted := h.authorized(r)
	if r.Header.Get(forge.authHeader) == "" && !forge.hasSigningToken(r.Header) && !trusted {
		return httpErrorf(http.StatusUnauthorized, "%s", unsignedMessage(r.Header, forge))
	}
	err := body.read(w, r, h.config.MaxBody)
	if err != nil {
		return err
	}
	text := body.data
	if forge != &genericProvider {
		if text, err = payload(d.Type, text); err != nil {
			return err
		}
	}
	d.Repo = oneLine(forge.repo(text), maxRepo)
	if trusted && forge == &genericProvider {
		d.By = cmp.Or(token, unnamedToken)
	}
	return nil
}

func (h *Hooks) parse(ctx context.Context, d *inbox.Delivery, body []byte) (parsedEvent, error) {
	if forge := providerOfDelivery(d); forge != &genericProvider {
		return h.parseForgeEvent(ctx, forge, d, body)
	}
	return parseCommit(body)
}

func (h *Hooks) deliveryLog(d *inbox.Delivery) *slog.Logger {
	return h.log.With("path", d.Path, "event", d.Event, "delivery", d.ForgeID, "hook", d.ID)
}

// reject records a request that failed authentication and writes the error response.
func (h *Hooks) reject(w http.ResponseWriter, d *inbox.Delivery, cause error) {
	if h.record.Inbox != nil {
		if err := h.record.Inbox.Refuse(d, oneLine(cause.Error(), maxReason)); err != nil {
			h.deliveryLog(d).Error("cannot record rejected webhook", "error", err)
		}
	}
	h.respondError(w, h.deliveryLog(d), cause)
}

func (h *Hooks) store(w http.ResponseWriter, d *inbox.Delivery, body []byte) error {
	if h.record.Inbox == nil {
		return nil
	}
	if err := h.record.Inbox.Keep(d, body); err != nil {
		return err
	}
	w.Header().Set(HeaderDelivery, d.ID)
	return nil
}
