package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/health"
	"github.com/codepr/narwhal/internal/forge/webhooksig"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/settings"
)

// ErrForgeRejected is returned by a ForgeAPI if the request or its credentials are wrong, so that a retry cannot help.
var ErrForgeRejected = errors.New("rejected by the forge")

// ForgeAPI calls the APIs of forges. Its errors are written for users. It is an interface so that the clients of this
// package do not link the forges' libraries.
type ForgeAPI interface {
	// Inspect finds the forge at or above a URL, and checks the credentials in the request.
	Inspect(ctx context.Context, at *url.URL, request NewConnection, caBundle string) (ForgeReport, error)
	// Repositories lists the repositories that the credentials give access to. The caller must not modify the list.
	Repositories(ctx context.Context, forge *fsm.ForgeCredentials) ([]ForgeRepo, error)
	// CheckRepository returns an error unless the credentials can see the repository with this path.
	CheckRepository(ctx context.Context, forge *fsm.ForgeCredentials, path string) error
	// SetWebhook gives a repository exactly one webhook with this URL.
	SetWebhook(ctx context.Context, forge *fsm.ForgeCredentials, path, url, secret string) error
	// RemoveWebhook removes a repository's webhooks with this URL, if there are any.
	RemoveWebhook(ctx context.Context, forge *fsm.ForgeCredentials, path, url string) error
}

// ForgeReport is the result of ForgeAPI.Inspect.
type ForgeReport struct {
	Kind                    fsm.TargetKind
	Product, WebURL, APIURL string
	Account                 string
	Missing, Warnings       []string
	TokenExpiresAt          time.Time // zero if the forge reports no expiry
}

// NewConnection is a request to connect a forge.
type NewConnection struct {
	URL       string         `json:"url" minLength:"1" maxLength:"255" doc:"The forge's start page, optionally followed by an organization or group" example:"https://git.example.com"`
	Token     string         `json:"token" minLength:"1" maxLength:"16384" doc:"Access token, or the App's private key in PEM format if app_id is set"`
	AppID     int64          `json:"app_id,omitempty" minimum:"0" doc:"ID of a GitHub App"`
	Kind      fsm.TargetKind `json:"kind,omitempty" enum:"github,gitlab,gitea" doc:"Skips the detection. Use gitea for Forgejo"`
	PublicURL string         `json:"public_url,omitempty" maxLength:"2048" doc:"Where the forge and its users reach the cluster. Defaults to the previous value, the node's --url, or the URL of this request"`
	Force     bool           `json:"force,omitempty" doc:"Connect even if permissions are missing"`
}

// ConnectionResult is the response to connecting a forge.
type ConnectionResult struct {
	Forge      Forge             `json:"forge"`
	WebhookURL string            `json:"webhook_url" doc:"The URL that is registered for added repositories"`
	Settings   map[string]string `json:"settings,omitempty" doc:"New values of the cluster settings that were extended for the forge"`
	Warnings   []string          `json:"warnings,omitempty"`
}

type connectionOutput struct {
	Index uint64 `header:"X-Narwhal-Index"`
	Body  ConnectionResult
}

// connectionHandler connects forges and lists their repositories.
type connectionHandler struct {
	targets *notificationHandler
	forges  ForgeAPI
	address publicAddress
	flags   settingFlags
}

// inspectTimeout limits the detection of a forge and the check of its permissions.
const inspectTimeout = 30 * time.Second

func (h *connectionHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "connect-forge", Method: http.MethodPost, Path: prefix + "/forges", Tags: []string{"forges"},
		Summary: "Connect a forge",
		Description: "Detects the forge, checks the permissions of the credentials, and allows the forge's host and " +
			"protocol. Connecting the same URL again replaces the credentials. Responses never include them.",
		Middlewares: reg.routed(leaderWrite), MaxBodyBytes: maxBody, BodyReadTimeout: bodyTimeout,
	}, h.connect)
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-forge-repos", Method: http.MethodGet, Path: prefix + "/forges/{address}/repos",
		Tags: []string{"forges"}, Summary: "List the repositories of a connected forge",
		Description: "The list is up to 30 seconds old.", Middlewares: reg.routed(onReplica),
	}, h.listRepos)
}

func (h *connectionHandler) connect(ctx context.Context, in *struct {
	OriginInput
	Body NewConnection
},
) (*connectionOutput, error) {
	request := in.Body
	at, err := request.normalize()
	if err != nil {
		return nil, err
	}
	report, err := h.inspect(ctx, at, request)
	if err != nil {
		return nil, err
	}
	target := fsm.NotificationTarget{
		Name: fsm.ForgeTargetName(at.Host + at.Path), Kind: report.Kind, URL: report.APIURL, By: callerOf(ctx).Name,
	}
	old, known := stateOf(ctx).NotificationTarget(target.Name)
	target.JobStatuses = !known || old.JobStatuses
	target.Connection = &fsm.ForgeConnection{
		WebURL: report.WebURL, Product: report.Product, Account: report.Account, AppID: request.AppID,
		PublicURL:      cmp.Or(request.PublicURL, h.defaultPublicURL(stateOf(ctx), target.Name, in.origin)),
		TokenExpiresAt: report.TokenExpiresAt,
	}
	stored, err := h.targets.setTarget(ctx, target, request.Token)
	if err != nil {
		return nil, err
	}
	result := ConnectionResult{Forge: forgeOf(&target), WebhookURL: h.address.webhookURL(&target)}
	result.Forge.At = h.targets.now().UTC()
	result.Warnings = slices.Concat(report.Warnings, h.webhookWarnings(ctx, &target, result.WebhookURL))
	if request.AppID != 0 {
		result.Warnings = append(result.Warnings, h.setAppWebhook(ctx, target, request.Token)...)
	}
	if result.Settings = h.settingsFor(stateOf(ctx), &target); len(result.Settings) > 0 {
		change, err := prepareSettings(ctx, h.targets.sealer, "", SettingChanges{Set: result.Settings})
		if err != nil {
			return nil, err
		}
		if stored, err = h.targets.proposer.change(ctx, fsm.Command{ChangeSettings: change}); err != nil {
			return nil, err
		}
	}
	return &connectionOutput{Index: stored.Index, Body: result}, nil
}

// setAppWebhook sets the secret of a GitHub App's own webhook, and returns warnings.
func (h *connectionHandler) setAppWebhook(ctx context.Context, forge fsm.NotificationTarget, key string) []string {
	var err error
	if forge.Sealed, err = h.targets.sealer.Seal("", forge.SealedFor(), key); err != nil {
		return []string{"cannot set the secret of the App's webhook: " + err.Error()}
	}
	hookURL := strings.TrimSuffix(h.address.webhookURL(&forge), "/hooks/github") + appWebhookPath
	return linkerOf(h.forges).SetAppWebhook(ctx, stateOf(ctx).ForgeCredentials(&forge), hookURL, webhooksig.AppSecret(key))
}

// apiSuffix matches the end of a URL that is the forge's API or a clone URL, and not a page.
var apiSuffix = lazyregexp.New(`(/api/v[134]|\.git|/\*\*)$`)

// normalize checks the request and removes surrounding white space and slashes. It returns the forge's URL.
func (c *NewConnection) normalize() (*url.URL, error) {
	invalid := func(format string, args ...any) (*url.URL, error) {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, format, args...)
	}
	c.Token, c.PublicURL = strings.TrimSpace(c.Token), strings.TrimRight(strings.TrimSpace(c.PublicURL), "/")
	switch public, err := url.Parse(c.PublicURL); {
	case c.AppID == 0 && strings.HasPrefix(c.Token, "-----BEGIN"):
		return invalid("app_id: required with a private key; pass the ID from the App's settings page with --app-id")
	case c.AppID == 0 && (c.Token == "" || strings.ContainsFunc(c.Token, func(r rune) bool { return r <= ' ' || r > unicode.MaxASCII })):
		return invalid("token: must be one word of ASCII characters; pass only the token")
	case c.PublicURL != "" && (err != nil || !isPlainHTTP(public)):
		return invalid("public_url: must be an HTTP or HTTPS URL without credentials, such as https://ci.example.com")
	}
	text := strings.TrimSpace(c.URL)
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(apiSuffix.ReplaceAllString(strings.TrimRight(text, "/"), ""))
	if err == nil {
		u.Host = strings.TrimSuffix(strings.ToLower(u.Host), map[string]string{"https": ":443", "http": ":80"}[u.Scheme])
		if u.Host == "api.github.com" || u.Host == "www.github.com" {
			u.Host = "github.com"
		}
	}
	// The URL is not quoted, because it may contain a password.
	if err != nil || !isPlainHTTP(u) || !isForgeAddress(strings.ToLower(u.Host+u.Path)) {
		return invalid("url: must be the forge's start page without credentials, such as https://git.example.com, " +
			"optionally followed by an organization or group")
	}
	if u.Scheme == "http" && origin.Forge(u.String()) != "" {
		return invalid("url: %s requires https://", u.Host)
	}
	return u, nil
}

func isPlainHTTP(u *url.URL) bool {
	return (u.Scheme == "https" || u.Scheme == "http") && u.Hostname() != "" && u.User == nil &&
		u.RawQuery == "" && u.Fragment == ""
}

// inspect detects the forge, and rejects credentials that lack a permission.
func (h *connectionHandler) inspect(ctx context.Context, at *url.URL, request NewConnection) (ForgeReport, error) {
	if h.forges == nil {
		return ForgeReport{}, errNoForgeAPI()
	}
	bundle, _ := settings.For(stateOf(ctx), "").Text(settings.CABundle)
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	report, err := h.forges.Inspect(ctx, at, request, bundle)
	if !report.TokenExpiresAt.IsZero() {
		report.Warnings = append(report.Warnings, "the token expires on "+report.TokenExpiresAt.Format(time.DateOnly)+
			"; connect again with a new one before then")
	}
	switch missing := strings.Join(report.Missing, ", "); {
	case err != nil:
		return report, forgeProblem(err)
	case missing == "":
	case request.Force:
		report.Warnings = append(report.Warnings, "missing permissions: "+missing)
	default:
		return report, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"missing permissions on %s: %s; grant them and connect again, or use --force", report.Product, missing)
	}
	return report, nil
}

func errNoForgeAPI() *Problem {
	return problem(http.StatusBadGateway, CodeRemoteFailed, "this node cannot call the APIs of forges")
}

func forgeProblem(err error) *Problem {
	if errors.Is(err, ErrForgeRejected) {
		return problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	return problem(http.StatusBadGateway, CodeRemoteFailed, "%s", err)
}

// defaultPublicURL returns the public URL of a connection whose request has none. It is empty if the node's own URL
// is the best one, so that the connection follows a change of --url or of the leader.
func (h *connectionHandler) defaultPublicURL(s *fsm.State, name, requestOrigin string) string {
	if old, ok := s.NotificationTarget(name); ok && old.Connection != nil && old.Connection.PublicURL != "" {
		return old.Connection.PublicURL
	}
	if h.address.detected && !origin.IsLoopback(requestOrigin) {
		return requestOrigin
	}
	return ""
}

// webhookURL returns the URL to which a connected forge should send webhooks. It does not depend on a request's Host
// header, which the admin of a single repository could choose.
func (a publicAddress) webhookURL(forge *fsm.NotificationTarget) string {
	return cmp.Or(forge.Connection.PublicURL, strings.TrimRight(a.url, "/")) + "/hooks/" + string(forge.Kind)
}

var hostSettings = map[fsm.TargetKind]string{
	fsm.KindGitHub: settings.GitHubHosts, fsm.KindGitLab: settings.GitLabHosts, fsm.KindGitea: settings.GiteaHosts,
}

// settingsFor returns new values for the settings that do not yet list the forge's host or protocol.
func (h *connectionHandler) settingsFor(s *fsm.State, forge *fsm.NotificationTarget) map[string]string {
	scheme, host, _ := strings.Cut(forge.Connection.WebURL, "://")
	changed := make(map[string]string)
	for name, item := range map[string]string{hostSettings[forge.Kind]: host, settings.Protocols: scheme} {
		list, isSet := settings.For(s, "").Text(name)
		if !isSet {
			definition, _ := settings.Lookup(name)
			flag, _ := h.flags.value("", name)
			list = cmp.Or(flag, definition.Default)
		}
		if !slices.ContainsFunc(strings.Split(list, ","), func(v string) bool { return strings.EqualFold(v, item) }) {
			changed[name] = strings.TrimPrefix(list+","+item, ",")
		}
	}
	return changed
}

// webhookWarnings returns the reasons why the forge's webhooks may not arrive at hookURL.
func (h *connectionHandler) webhookWarnings(ctx context.Context, forge *fsm.NotificationTarget, hookURL string,
) (warnings []string) {
	if p, ok := health.Blocked(forge, hookURL, linkerOf(h.forges).LocalAddress(ctx, hookURL)); ok {
		warnings = append(warnings, p.String())
	}
	s := stateOf(ctx)
	var stale []string
	for r := range s.Repos() {
		if !hasWebhook(r) || r.Link.WebhookURL == hookURL {
			continue
		}
		if owner, _, ok := s.ConnectedForge(r.CloneURL); ok && owner.Name == forge.Name {
			stale = append(stale, r.Name)
		}
	}
	if len(stale) > 0 {
		warnings = append(warnings, fmt.Sprintf("run `narwhal repo set REPO --webhook` for the repositories whose "+
			"webhooks have another URL: %.500s", strings.Join(stale, ", ")))
	}
	return warnings
}
