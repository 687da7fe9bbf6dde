package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Webhook is an outgoing webhook: a URL that receives build events.
type Webhook struct {
	Name  string       `json:"name"`
	URL   string       `json:"url" doc:"For Slack, Discord and Teams, the secret part is replaced by ***"`
	Repos string       `json:"repos,omitempty" doc:"Only send events for matching repositories, such as acme/*, or acme/** to include subgroups"`
	On    []fsm.Status `json:"on,omitempty" doc:"Only send events for these build statuses; if empty, send every status change"`

	Format   fsm.ChatFormat `json:"format,omitempty" doc:"The chat service; absent if the webhook sends signed JSON events"`
	Room     string         `json:"room,omitempty" doc:"ID of the Matrix room"`
	OnChange bool           `json:"on_change,omitempty" doc:"Only send results that differ from the previous result of the ref"`
	Told
}

// NewWebhook configures an outgoing webhook.
type NewWebhook struct {
	URL    string       `json:"url" maxLength:"2048"`
	Repos  string       `json:"repos,omitempty" maxLength:"200"`
	On     []fsm.Status `json:"on,omitempty" maxItems:"7" enum:"queued,running,passed,failed,errored,canceled,skipped"`
	Secret string       `json:"secret,omitempty" doc:"Signing secret. By default, the existing secret is kept if the URL is unchanged; otherwise a new one is generated"`
	Anew   bool         `json:"new_secret,omitempty" doc:"Always generate a new secret, for example if the old one was lost"`

	Format   fsm.ChatFormat `json:"format,omitempty" enum:"slack,discord,matrix,teams" doc:"Send chat messages instead of signed JSON events. For Matrix, url is the homeserver and secret is an access token. For the others, url is stored encrypted; send the listed URL to keep it. on defaults to passed, failed, errored and skipped"`
	Room     string         `json:"room,omitempty" maxLength:"255" doc:"ID of the Matrix room, such as !abc:example.com"`
	OnChange bool           `json:"on_change,omitempty" doc:"Only send results that differ from the previous result of the ref"`
}

// WebhookSecret holds the secret that the receiver needs to verify signatures.
type WebhookSecret struct {
	Secret string `json:"secret,omitempty" doc:"The generated secret, if any. It is returned only once"`
}

func (h *notificationHandler) registerWebhooks(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-webhooks", Method: http.MethodGet, Path: prefix + "/webhooks", Tags: []string{"webhooks"},
		Summary: "List outgoing webhooks", Middlewares: reg.withETag(fromState),
	}, h.listWebhooks)
	huma.Register(reg.api, huma.Operation{
		OperationID: "set-webhook", Method: http.MethodPut, Path: prefix + "/webhooks/{name}", Tags: []string{"webhooks"},
		Summary: "Create or update an outgoing webhook", Middlewares: reg.routed(leaderWrite), MaxBodyBytes: maxBody,
		BodyReadTimeout: bodyTimeout,
	}, h.setWebhook)
	huma.Register(reg.api, huma.Operation{
		OperationID: "remove-webhook", Method: http.MethodDelete, Path: prefix + "/webhooks/{name}",
		Tags: []string{"webhooks"}, DefaultStatus: http.StatusNoContent,
		Summary: "Delete an outgoing webhook", Middlewares: reg.routed(leaderWrite),
	}, h.removeWebhook)
	huma.Register(reg.api, huma.Operation{
		OperationID: "test-webhook", Method: http.MethodPost, Path: prefix + "/webhooks/{name}/test", Tags: []string{"webhooks"},
		Summary: "Send one test event to an outgoing webhook and return the result", Middlewares: reg.routed(leaderWrite),
	}, h.testWebhook)
}

type webhookList struct {
	Body struct {
		Webhooks []Webhook `json:"webhooks"`
		Next     string    `json:"next,omitempty" doc:"Cursor of the next page; absent on the last page"`
	}
}

func (h *notificationHandler) listWebhooks(ctx context.Context, in *struct {
	ReadInput
	PageInput
},
) (out *webhookList, err error) {
	var all []Webhook
	for target := range stateOf(ctx).NotificationTargets() {
		if target.Kind == fsm.KindWebhook {
			all = append(all, Webhook{
				Name: target.Short(), URL: target.URL, Repos: target.Repos, On: target.On,
				Format: target.Format, Room: target.Room, OnChange: target.OnChange, Told: deliveryStatsOf(target),
			})
		}
	}
	out = &webhookList{}
	out.Body.Webhooks, out.Body.Next, err = pageOf(all, in.PageInput, func(h Webhook) string { return h.Name })
	return out, err
}

// WebhookInput names a webhook.
type WebhookInput struct {
	Name string `path:"name" maxLength:"64" example:"chat"`
}

type webhookOutput struct {
	Index uint64 `header:"X-Narwhal-Index"`
	Body  WebhookSecret
}

var webhookName = lazyregexp.New(`^[a-z0-9][a-z0-9_.-]*$`)

func (h *notificationHandler) setWebhook(ctx context.Context, in *struct {
	WebhookInput
	Body NewWebhook
},
) (*webhookOutput, error) {
	if !webhookName.MatchString(in.Name) {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"invalid name %.80q: use lowercase letters, digits, dots, dashes and underscores", in.Name)
	}
	if err := checkWebhook(&in.Body); err != nil {
		return nil, err
	}
	target := fsm.NotificationTarget{
		Name: fsm.WebhookTargetName(in.Name), Kind: fsm.KindWebhook, URL: in.Body.URL, Repos: in.Body.Repos,
		On: in.Body.On, OnChange: in.Body.OnChange, Format: in.Body.Format, Room: in.Body.Room, By: callerOf(ctx).Name,
	}
	if target.Format != "" && len(target.On) == 0 {
		target.On = resultStatuses
		if !target.OnChange { // a build in which nothing ran changes no result
			target.On = append(slices.Clip(resultStatuses), fsm.Skipped)
		}
	}
	secret, generated := in.Body.Secret, ""
	old, known := stateOf(ctx).NotificationTarget(target.Name)
	if secret == "" && known && old.URL == target.URL && old.Format == target.Format && !in.Body.Anew {
		target.Sealed = old.Sealed
		changed, err := h.proposer.change(ctx, fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: target}})
		if err != nil {
			return nil, err
		}
		return &webhookOutput{Index: changed.Index}, nil
	}
	var err error
	if target.URL, secret, err = splitWebhookSecret(&in.Body); err != nil {
		return nil, err
	}
	if secret == "" {
		generated = newWebhookSecret()
	}
	changed, err := h.setTarget(ctx, target, cmp.Or(secret, generated))
	if err != nil {
		return nil, err
	}
	return &webhookOutput{changed.Index, WebhookSecret{generated}}, nil
}

// newWebhookSecret generates a secret in the format that Standard Webhooks libraries expect.
func newWebhookSecret() string {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never returns an error
	return "whsec_" + base64.StdEncoding.EncodeToString(key)
}

func (h *notificationHandler) removeWebhook(ctx context.Context, in *WebhookInput) (*indexOutput, error) {
	return h.removeTarget(ctx, fsm.WebhookTargetName(in.Name), webhookNotFound(in.Name))
}

func webhookNotFound(name string) string {
	return "webhook " + name + " not found; see `narwhal webhook list`"
}

func (h *notificationHandler) testWebhook(ctx context.Context, in *WebhookInput) (*struct{ Body fsm.DeliveryResult }, error) {
	target, ok := stateOf(ctx).NotificationTarget(fsm.WebhookTargetName(in.Name))
	if !ok {
		return nil, problem(http.StatusNotFound, CodeNotFound, "%s", webhookNotFound(in.Name))
	}
	result := h.sendTest(ctx, target)
	result.At = h.now()
	return &struct{ Body fsm.DeliveryResult }{result}, nil
}
