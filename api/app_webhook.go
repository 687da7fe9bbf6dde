package api

// This file serves the re-run buttons of check runs. GitHub reports a click only to the App's own webhook, and shows
// the buttons only to users with write access.

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/webhooksig"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/lib/display"
)

const appWebhookPath = "/hooks/github-app"

// appWebhookHandler receives the webhooks of connected GitHub Apps.
type appWebhookHandler struct {
	builds *buildHandler
	opener Opener

	// retrying orders the re-runs. "Re-run failed checks" sends an event for each, and all must join one new build.
	retrying sync.Mutex
}

// checkEvent is GitHub's event check_run or check_suite.
type checkEvent struct {
	Action     string       `json:"action"`
	Run        checkSubject `json:"check_run"`
	Suite      checkSubject `json:"check_suite"`
	Repository struct {
		Path string `json:"full_name"`
	} `json:"repository"`
	Sender struct {
		Login string `json:"login"`
	} `json:"sender"`
}

type checkSubject struct {
	SHA        string `json:"head_sha"`
	ExternalID string `json:"external_id"` // the ID of a job or a build
}

// rerunUser returns the name under which builds record a user of GitHub.
func rerunUser(login string) string { return "github:" + display.Line(login, display.MaxAuthor) }

func (h *appWebhookHandler) register(reg *registrar) {
	reg.handle(&huma.Operation{
		OperationID: "hooks-github-app", Method: http.MethodPost, Path: appWebhookPath, Tags: []string{"webhooks"},
		Summary: "Receive a webhook of a connected GitHub App", Security: noToken,
		Description: "Retries the jobs of the check runs that a user has re-run, and ignores other events. " +
			"Authenticated by X-Hub-Signature-256, with the secret that connecting the App sets.",
		Responses: map[string]*huma.Response{"202": {Description: "Retried"}, "200": {Description: "Nothing to retry"}},
	}, proxyToLeader, h.serve)
}

func (h *appWebhookHandler) serve(w http.ResponseWriter, r *http.Request) {
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(bodyTimeout)) // not every writer has deadlines
	retried, err := h.receive(r)
	if err != nil {
		h.builds.reject(w, r, h.builds.asProblem(err))
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if len(retried) == 0 {
		fmt.Fprintln(w, "nothing to retry")
		return
	}
	w.WriteHeader(http.StatusAccepted)
	for _, id := range retried {
		fmt.Fprintln(w, "retried in build", id)
	}
}

// receive verifies a webhook, and returns the builds in which its checks run again.
func (h *appWebhookHandler) receive(r *http.Request) ([]fsm.BuildID, error) {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	if err != nil || len(body) > maxBody {
		return nil, problem(http.StatusBadRequest, CodeInvalid,
			"the body is incomplete or larger than %s; the App needs no subscription to events", display.Bytes(maxBody))
	}
	signers := h.signers(stateOf(r.Context()), r.Header.Get("X-Hub-Signature-256"), body)
	if len(signers) == 0 {
		return nil, problem(http.StatusUnauthorized, CodeUnauthorized,
			"the signature is not that of a connected App; run `narwhal forge connect` again, which sets the secret")
	}
	var e checkEvent
	if err := json.Unmarshal(body, &e); err != nil {
		return nil, problem(http.StatusBadRequest, CodeInvalid, "cannot parse the event: %s", err)
	}
	// A job's token acts as the App's bot, and must not retry the builds of more trusted refs.
	if e.Action != "rerequested" || strings.HasSuffix(e.Sender.Login, "[bot]") {
		return nil, nil
	}
	h.retrying.Lock()
	defer h.retrying.Unlock()
	return h.retry(r.Context(), &e, signers, hashKey(string(body))) // a redelivery has the same key
}

// signers returns the names of the connected forges whose App has signed a body.
func (h *appWebhookHandler) signers(s *fsm.State, signature string, body []byte) map[string]bool {
	names := make(map[string]bool)
	for forge := range s.NotificationTargets() {
		if h.opener == nil || forge.Connection == nil || forge.Connection.AppID == 0 {
			continue
		}
		if key, err := h.opener.Open("", forge.SealedFor(), forge.Sealed); err == nil && webhooksig.VerifyApp(key, signature, body) {
			names[forge.Name] = true
		}
	}
	return names
}

// retry starts the retries for an event. key identifies the event.
func (h *appWebhookHandler) retry(
	ctx context.Context, e *checkEvent, signers map[string]bool, key string,
) (ids []fsm.BuildID, _ error) {
	sha, s := e.Run.SHA+e.Suite.SHA, h.builds.state.State()
	if sha == "" {
		return nil, nil
	}
	view := historyStore(ctx).View(ctx, s)
	var builds []*fsm.Build // of the commit, newest first
	for b := range view.Builds(history.Query{SHA: sha}) {
		forge, path, ok := s.ConnectedForge(b.Commit.CloneURL)
		if ok && signers[forge.Name] && strings.EqualFold(path, e.Repository.Path) {
			builds = append(builds, b)
		}
	}
	retries, err := suiteRetries(builds), view.Err()
	if e.Run.SHA != "" && err == nil {
		retries, err = checkRetries(view, builds, e.Run.ExternalID)
	}
	if err != nil {
		return nil, err
	}
	var refusal error
	for _, retry := range retries {
		if err := checkRerun(view, retry.RetryOf); err != nil {
			refusal = err // the commit may also have the build of a pull request
			continue
		}
		caller := access.Caller{Name: rerunUser(e.Sender.Login), Role: fsm.RoleDeveloper, Scope: []string{retry.Commit.Repo}}
		retry.Key = hashKey(key + retry.Commit.Key())
		if _, known := s.BuildByKey(retry.Key); known {
			continue
		}
		out, err := h.builds.addBuild(context.WithValue(ctx, callerKey, caller), retry)
		if err != nil {
			return nil, err
		}
		ids = append(ids, out.Body.ID)
	}
	if len(ids) == 0 {
		return nil, refusal
	}
	return ids, nil
}
