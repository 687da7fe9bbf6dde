package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/origin"
)

// DeliveryStats is the delivery state of a forge or an outgoing webhook.
type DeliveryStats struct {
	By        string              `json:"by"`
	At        time.Time           `json:"at"`
	Waiting   int                 `json:"waiting" doc:"Number of notifications that are pending or were rejected"`
	Dropped   uint64              `json:"dropped" doc:"Number of notifications dropped because there were too many or they were too old"`
	Fails     int                 `json:"fails" doc:"Number of consecutive failures since the last response"`
	RestUntil *time.Time          `json:"rest_until,omitempty" doc:"Time of the next retry"`
	Last      *fsm.DeliveryResult `json:"last,omitempty" doc:"Result of the last delivery"`
	RateLimit string              `json:"rate_limit,omitempty" doc:"Names the installations of a GitHub App that wait for a rate limit, for display"`
}

func deliveryStatsOf(target *fsm.NotificationTarget) DeliveryStats {
	stats := DeliveryStats{
		By: target.By, At: target.At, Waiting: target.Waiting, Dropped: target.Dropped,
		Fails: target.Fails, Last: target.Last,
	}
	if !target.RestUntil.IsZero() {
		stats.RestUntil = &target.RestUntil
	}

	var limited []string
	for account, limit := range target.RateLimits {
		if wait := time.Until(limit.Until).Round(time.Second); wait > 0 && wait <= fsm.MaxRetryAfter {
			limited = append(limited, fmt.Sprintf("the rate limit of %s ends in %s", account, wait))
		}
	}
	slices.Sort(limited)
	stats.RateLimit = strings.Join(limited, "; ")

	return stats
}

// Forge is a git host that receives commit statuses.
type Forge struct {
	Address string         `json:"address" doc:"Repositories under this address report to the forge, such as github.com or git.example.com/acme"`
	Kind    fsm.TargetKind `json:"kind"`
	URL     string         `json:"url" doc:"Base URL of the forge API"`
	// JobStatuses is changed by ForgeChange.
	JobStatuses bool `json:"job_statuses,omitempty" doc:"The forge gets a commit status for each job, in addition to the build's"`
	Told

	WebURL    string `json:"web_url,omitempty" doc:"The forge's start page. This field and the following ones are set only for a connected forge"`
	Product   string `json:"product,omitempty" example:"Forgejo"`
	Account   string `json:"account,omitempty" doc:"The user of the token, or the name of the GitHub App"`
	AppID     int64  `json:"app_id,omitempty"`
	PublicURL string `json:"public_url,omitempty" doc:"Where the forge reaches the cluster; absent if the leader's own URL applies"`

	TokenExpiresAt time.Time `json:"token_expires_at,omitzero" doc:"When the token expires, if the forge reported that when it was connected"`
}

func forgeOf(target *fsm.NotificationTarget) Forge {
	f := Forge{
		Address: target.Short(), Kind: target.Kind, URL: target.URL, JobStatuses: target.JobStatuses,
		Told: deliveryStatsOf(target),
	}
	if c := target.Connection; c != nil {
		f.WebURL, f.Product, f.Account, f.AppID, f.PublicURL = c.WebURL, c.Product, c.Account, c.AppID, c.PublicURL
		f.TokenExpiresAt = c.TokenExpiresAt
	}
	return f
}

// NewForge is a request to configure a forge.
type NewForge struct {
	Kind  fsm.TargetKind `json:"kind,omitempty" enum:"github,gitlab,gitea" doc:"Required except for github.com, gitlab.com and codeberg.org. Use gitea for Forgejo"`
	URL   string         `json:"url,omitempty" maxLength:"2048" doc:"Base URL of the forge API; defaults to the standard HTTPS location for the kind on that host"`
	Token string         `json:"token" minLength:"1" doc:"Access token with permission to set commit statuses"`
}

// notificationHandler manages notification targets: forges and outgoing webhooks.
type notificationHandler struct {
	sealer   Sealer
	proposer *proposer
	sendTest func(ctx context.Context, target *fsm.NotificationTarget) fsm.DeliveryResult
	now      func() time.Time
}

func (h *notificationHandler) registerForges(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-forges", Method: http.MethodGet, Path: prefix + "/forges", Tags: []string{"forges"},
		Summary: "List the forges that receive commit statuses", Middlewares: reg.withETag(fromState),
	}, h.listForges)
	huma.Register(reg.api, huma.Operation{
		OperationID: "set-forge", Method: http.MethodPut, Path: prefix + "/forges/{address}",
		Tags: []string{"forges"}, DefaultStatus: http.StatusNoContent,
		Summary:     "Add or update a forge",
		Description: "Statuses that the forge rejected earlier are sent again. Responses never include the token.",
		Middlewares: reg.routed(leaderWrite), MaxBodyBytes: maxBody, BodyReadTimeout: bodyTimeout,
	}, h.setForge)
	huma.Register(reg.api, huma.Operation{
		OperationID: "remove-forge", Method: http.MethodDelete, Path: prefix + "/forges/{address}",
		Tags: []string{"forges"}, DefaultStatus: http.StatusNoContent,
		Summary:     "Remove a forge and its token",
		Middlewares: reg.routed(leaderWrite),
	}, h.removeForge)
	h.registerForgeChange(reg)
}

type forgeList struct {
	Body struct {
		Forges []Forge `json:"forges"`
		Next   string  `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
	}
}

func (h *notificationHandler) listForges(ctx context.Context, in *struct {
	ReadInput
	PageInput
},
) (out *forgeList, err error) {
	var all []Forge
	for target := range stateOf(ctx).NotificationTargets() {
		if target.Kind != fsm.KindWebhook {
			all = append(all, forgeOf(target))
		}
	}
	out = &forgeList{}
	out.Body.Forges, out.Body.Next, err = pageOf(all, in.PageInput, func(f Forge) string { return f.Address })
	return out, err
}

// knownForges gives the kind of well-known hosts.
var knownForges = map[string]fsm.TargetKind{
	"github.com": fsm.KindGitHub, "gitlab.com": fsm.KindGitLab, "codeberg.org": fsm.KindGitea,
}

// forgeAddress matches a host, optionally followed by a prefix of repository paths.
var forgeAddress = lazyregexp.New(`^[a-z0-9]([a-z0-9.-]*[a-z0-9])?(:[0-9]{1,5})?(/[a-z0-9_.][a-z0-9_.-]*)*$`)

func isForgeAddress(address string) bool {
	host, _, _ := strings.Cut(address, "/")
	return forgeAddress.MatchString(address) && !strings.Contains(host, "..") && path.Clean(address) == address
}

func (h *notificationHandler) setForge(ctx context.Context, in *struct {
	Address string `path:"address" maxLength:"255" example:"git.example.com"`
	Body    NewForge
},
) (*indexOutput, error) {
	address := strings.TrimSuffix(strings.ToLower(in.Address), "/**") // an address includes its subgroups
	if !isForgeAddress(address) {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"address %.80q: must be the start of a clone URL without https://, such as git.example.com or "+
				"git.example.com/acme", in.Address)
	}
	if old, ok := stateOf(ctx).NotificationTarget(fsm.ForgeTargetName(address)); ok && old.Connection != nil {
		return nil, problem(http.StatusConflict, CodeConflict,
			"forge %s is connected; replace its credentials with `narwhal forge connect`", address)
	}
	host, _, _ := strings.Cut(address, "/")
	target := fsm.NotificationTarget{
		Name: fsm.ForgeTargetName(address), Kind: cmp.Or(in.Body.Kind, knownForges[host]),
		By: callerOf(ctx).Name,
	}
	if target.Kind == "" {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"kind: required for %s: use github, gitlab or gitea", host)
	}
	target.URL = origin.APIURL(target.Kind, "https://"+host)
	if in.Body.URL != "" {
		target.URL = strings.TrimRight(in.Body.URL, "/")
	}
	return h.setTarget(ctx, target, in.Body.Token)
}

// setTarget stores a notification target with its secret. The encrypted secret is bound to the target's URL.
func (h *notificationHandler) setTarget(ctx context.Context, target fsm.NotificationTarget, secret string) (*indexOutput, error) {
	if err := checkTargetURL(target.URL); err != nil {
		return nil, err
	}
	var err error
	if target.Sealed, err = h.sealer.Seal("", target.SealedFor(), secret); err != nil {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	return h.proposer.change(ctx, fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: target}})
}

func checkTargetURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || u.Fragment != "" {
		return problem(http.StatusUnprocessableEntity, CodeInvalid,
			"url: must be an HTTP or HTTPS URL such as https://git.example.com/hook")
	}
	if u.User != nil {
		return problem(http.StatusUnprocessableEntity, CodeInvalid,
			"url: must not contain a user name or password, because listings show the URL")
	}
	return nil
}

func (h *notificationHandler) removeForge(ctx context.Context, in *struct {
	Address string `path:"address" maxLength:"255"`
},
) (*indexOutput, error) {
	name := fsm.ForgeTargetName(strings.TrimSuffix(in.Address, "/**"))
	return h.removeTarget(ctx, name, "forge "+in.Address+" not found: see `narwhal forge list`")
}

func (h *notificationHandler) removeTarget(ctx context.Context, name, notFoundDetail string) (*indexOutput, error) {
	if _, ok := stateOf(ctx).NotificationTarget(name); !ok {
		return nil, problem(http.StatusNotFound, CodeNotFound, "%s", notFoundDetail)
	}
	return h.proposer.change(ctx, fsm.Command{RemoveListener: &fsm.RemoveNotificationTarget{Name: name, By: callerOf(ctx).Name}})
}
