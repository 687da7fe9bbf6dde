package api

// This file links repositories to connected forges. The cluster's record of a repository is changed first, and the
// forge second. A failure at the forge does not undo the change: the response reports it, and a request with
// register_webhook repeats the missing steps.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/repos"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/settings"
)

// HeaderWarning is the response header that reports a partial failure of a request whose response has no body.
const HeaderWarning = "X-Narwhal-Warning"

// forgePath matches a repository's path on a forge, with any number of GitLab's subgroups.
var forgePath = lazyregexp.New(`^[\w.-]+(/[\w.-]+)+$`)

// isForgePath reports whether text can be a repository's path on a kind of forge.
func isForgePath(text string, kind fsm.TargetKind) bool {
	if mayBeURL(text) && kind != fsm.KindGitLab {
		return false
	}
	elements := strings.Split(text, "/")
	return forgePath.MatchString(text) && !slices.Contains(elements, ".") && !slices.Contains(elements, "..")
}

// mayBeURL reports whether a path may also be a URL without its scheme, as example.com/acme/api is.
func mayBeURL(text string) bool {
	first, rest, _ := strings.Cut(text, "/")
	return forgePath.MatchString(text) && strings.Contains(first, ".") && strings.Contains(rest, "/")
}

// expandCloneURL normalizes a clone URL. A path such as acme/api becomes its URL on the connected forge.
func expandCloneURL(s *fsm.State, text string) (string, *Problem) {
	text = origin.Normalize(text)
	var candidates []string
	for forge := range s.NotificationTargets() {
		if forge.Connection == nil || !isForgePath(text, forge.Kind) {
			continue
		}
		if u := cloneURLAt(forge, strings.TrimSuffix(text, ".git")); covers(forge, u) && !slices.Contains(candidates, u) {
			candidates = append(candidates, u)
		}
	}
	switch len(candidates) {
	case 0:
		return text, nil
	case 1:
		return candidates[0], nil
	}
	return "", problem(http.StatusUnprocessableEntity, CodeInvalid,
		"clone_url: several forges are connected; use one of %s", strings.Join(candidates, ", "))
}

// defaultRepoName returns a repository's path on its connected forge, or else the path of its URL.
func defaultRepoName(s *fsm.State, cloneURL string) string {
	if _, path, ok := s.ConnectedForge(cloneURL); ok {
		return path
	}
	return origin.RepoName(cloneURL)
}

// checkWebhookRequest rejects a request for a webhook that no connected forge can register.
func checkWebhookRequest(s *fsm.State, cloneURL string, o RepoOptions) *Problem {
	if _, _, ok := s.ConnectedForge(cloneURL); !ok && o.RegisterWebhook != nil && *o.RegisterWebhook {
		return problem(http.StatusUnprocessableEntity, CodeInvalid,
			"register_webhook: the repository is not on a connected forge; run `narwhal forge connect` first")
	}
	return nil
}

// findLink returns a link and the kind of forge if the caller may use a connected forge's credentials for a clone
// URL. If the URL is on a connected forge but there is no link, failure says why.
func (h *repoChangeHandler) findLink(ctx context.Context, cloneURL string) (link *fsm.ForgeLink, kind, failure string) {
	s := stateOf(ctx)
	forge, path, ok := s.ConnectedForge(cloneURL)
	switch {
	case !ok || h.forges == nil:
		return nil, "", ""
	case !callerOf(ctx).CanSee(path): // otherwise a name within the caller's scope would open any path
		return nil, "", fmt.Sprintf("your token does not cover %s, so the forge's credentials are not used", path)
	}
	link, err := h.identify(ctx, forge, path)
	if err != nil {
		return nil, "", err.Error()
	}
	return link, string(forge.Kind), ""
}

// identify asks a forge about the repository at a path.
func (h *repoChangeHandler) identify(ctx context.Context, forge *fsm.NotificationTarget, path string) (*fsm.ForgeLink, error) {
	ctx, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()
	id, rootURL, err := linkerOf(h.forges).Identify(ctx, stateOf(ctx).ForgeCredentials(forge), path)
	if err != nil {
		return nil, err
	}
	if rootURL == forge.Connection.WebURL {
		rootURL = ""
	}
	return &fsm.ForgeLink{ForgeID: id, RootURL: rootURL}, nil
}

// relink sets c.Link if a change has a new URL or asks about the webhook. It returns the reason if that fails.
func (h *repoChangeHandler) relink(ctx context.Context, r *fsm.Repo, c *fsm.ChangeRepo, o RepoOptions) (failure string) {
	newURL := c.CloneURL != "" && (c.CloneURL != r.CloneURL || r.Replaced)
	complete := r.Link != nil && (r.ForgeID != "" || hasWebhook(r)) // an earlier release stored only a webhook's ID
	if !newURL && (o.RegisterWebhook == nil || complete) {
		return ""
	}
	cloneURL := r.CloneURL
	if newURL {
		cloneURL = c.CloneURL
	}
	if c.Link, _, failure = h.findLink(ctx, cloneURL); c.Link != nil {
		c.CloneURL = cloneURL // makes it an added repository, whose URL a webhook cannot change
	}
	return failure
}

// webhookChange returns true if a change requires registering the webhook, and false if it requires removing it. ok
// is false if the webhook stays as it is.
func webhookChange(old *fsm.Repo, c *fsm.ChangeRepo, o RepoOptions) (register, ok bool) {
	if o.RegisterWebhook != nil {
		return *o.RegisterWebhook, true
	}
	newSecret := slices.ContainsFunc(c.Set, func(v fsm.SettingValue) bool { return v.Name == settings.WebhookSecret })
	return true, hasWebhook(old) && (newSecret || c.CloneURL != "" && c.CloneURL != old.CloneURL)
}

func hasWebhook(r *fsm.Repo) bool { return r != nil && r.Link != nil && r.Link.WebhookURL != "" }

// webhookSync registers or removes the webhook of one repository.
type webhookSync struct {
	*repoChangeHandler
	name    string
	old     *fsm.Repo   // the repository before the request; nil if it is new
	applied *fsm.Result // updated by each command
	// requested is true if the request has register_webhook. Only that accepts another repository at the same path.
	requested bool
}

// run returns the reason if it fails. It continues if the client disconnects, so that the forge and the record agree.
func (w webhookSync) run(ctx context.Context, register bool) (failure string) {
	ctx = context.WithoutCancel(ctx)
	r, ok := w.state.State().Repo(w.name)
	if !ok {
		return ""
	}
	var errs []error
	if hasWebhook(w.old) && (!register || w.old.CloneURL != r.CloneURL) {
		errs = append(errs, w.removeWebhook(ctx, w.old))
	}
	switch {
	case r.Link == nil:
	case register:
		errs = append(errs, w.register(ctx, r))
	case hasWebhook(r) && errors.Join(errs...) == nil:
		errs = append(errs, w.propose(ctx, fsm.ChangeRepo{Link: &fsm.ForgeLink{RootURL: r.Link.RootURL}}))
	}
	if err := errors.Join(errs...); err != nil {
		return strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	return ""
}

// register adds the webhook at the forge. The secret is stored before that, because GitHub sends a ping at once.
func (w webhookSync) register(ctx context.Context, r *fsm.Repo) error {
	s := w.state.State()
	forge, path, ok := s.ConnectedForge(r.CloneURL)
	if !ok || w.forges == nil {
		return errors.New("the forge is no longer connected, so its webhook was not updated")
	}
	link, err := w.currentLink(ctx, r, forge, path)
	if err != nil {
		return fmt.Errorf("the webhook was not updated: %w", err)
	}
	secret, generated, err := w.ownSecret(ctx, s)
	if err != nil {
		return err
	}
	hookURL := w.views.address.webhookURL(forge)
	limited, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()
	if err := w.forges.SetWebhook(limited, s.ForgeCredentials(forge), path, hookURL, secret); err != nil {
		if generated { // it would make the cluster reject the webhooks that are signed with a shared secret
			err = errors.Join(err, w.propose(ctx, fsm.ChangeRepo{Unset: []string{settings.WebhookSecret}}))
		}
		return err
	}
	if hasWebhook(r) && r.Link.WebhookURL != hookURL {
		err = w.removeWebhook(ctx, r)
	}
	link.WebhookURL, link.LocalAddress = hookURL, linkerOf(w.forges).LocalAddress(ctx, hookURL)
	return errors.Join(err, w.propose(ctx, fsm.ChangeRepo{Link: &link}))
}

// currentLink returns the link of r. If that is older than the request, it asks the forge again: the webhook's secret
// must not go to another repository, an earlier release stored no ID, and the forge's root URL may have changed.
//
// If the request accepts another repository, its ID is stored at once, because the account of a polled repository may
// be unable to register a webhook.
func (w webhookSync) currentLink(ctx context.Context, r *fsm.Repo, forge *fsm.NotificationTarget, path string,
) (fsm.ForgeLink, error) {
	if w.old == nil || w.old.Link == nil || w.old.CloneURL != r.CloneURL {
		return *r.Link, nil
	}
	link, err := w.identify(ctx, forge, path)
	if err != nil && !w.requested { // --webhook would also accept another repository
		err = fmt.Errorf("%w; when the forge responds, run `narwhal repo set %s --generate-webhook-secret`", err, r.Name)
	}
	if err != nil {
		return fsm.ForgeLink{}, err
	}
	switch err := origin.CheckID(r, path, link.ForgeID); {
	case err == nil, !w.requested:
		return *link, err
	case !callerOf(ctx).CanSee(path):
		return *link, fmt.Errorf("%s %w, and your token does not cover that path", path, origin.ErrReplaced)
	}
	return *link, w.propose(ctx, fsm.ChangeRepo{Link: new(*link)})
}

// describeReplacement returns a warning if the repository at the URL of old now has another ID, or else "".
func describeReplacement(s *fsm.State, old *fsm.Repo) string {
	r, ok := s.Repo(old.Name)
	switch {
	case !ok || r.CloneURL != old.CloneURL:
		return ""
	case old.Replaced && !r.Replaced:
		return fmt.Sprintf("the repository that has the path of %s at the forge now has its history and secrets", r.Name)
	case origin.CheckID(old, old.Name, r.ForgeID) == nil:
		return ""
	}
	return fmt.Sprintf("another repository at the forge (ID %s, not %s) has the path of %s, and now has its history and secrets",
		r.ForgeID, old.ForgeID, r.Name)
}

// ownSecret returns the repository's own webhook secret. If it has none, it generates and stores one.
func (w webhookSync) ownSecret(ctx context.Context, s *fsm.State) (secret string, generated bool, err error) {
	if own, ok := s.Setting(w.name, settings.WebhookSecret); ok && own.Repo == w.name && w.views.opener != nil {
		secret, err = w.views.opener.Open(own.Repo, fsm.SealedSetting(own.Name), own.Sealed)
		return secret, false, err
	}
	secret = repos.NewWebhookSecret()
	value, err := prepareSetting(ctx, w.sealer, w.name, settings.WebhookSecret, secret)
	if err != nil {
		return "", false, err
	}
	return secret, true, w.propose(ctx, fsm.ChangeRepo{Set: []fsm.SettingValue{value}})
}

func (w webhookSync) propose(ctx context.Context, c fsm.ChangeRepo) error {
	c.Name, c.By = w.name, callerOf(ctx).Name
	applied, err := w.proposer.Propose(ctx, fsm.Command{ChangeRepo: &c})
	if err == nil {
		*w.applied = applied
	}
	return err
}

// removeWebhook removes the registered webhook of r from its forge.
func (h *repoChangeHandler) removeWebhook(ctx context.Context, r *fsm.Repo) error {
	s := h.state.State()
	forge, path, ok := s.ConnectedForge(r.CloneURL)
	if !ok || h.forges == nil {
		return fmt.Errorf("the forge is no longer connected; delete the webhook %s there", r.Link.WebhookURL)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), remoteTimeout)
	defer cancel()
	if err := h.forges.RemoveWebhook(ctx, s.ForgeCredentials(forge), path, r.Link.WebhookURL); err != nil {
		return fmt.Errorf("%w; delete the webhook %s at the forge", err, r.Link.WebhookURL)
	}
	return nil
}
