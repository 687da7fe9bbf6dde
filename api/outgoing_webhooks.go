package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"net/http"
	"path"
	"regexp"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

// Webhook is an outgoing webhook: a URL that receives build events.
type Webhook struct {
	Name  string       `json:"name"`
	URL   string       `json:"url"`
	Repos string       `json:"repos,omitempty" doc:"Only send events for matching repositories, such as acme/*, or acme/** to include subgroups"`
	On    []fsm.Status `json:"on,omitempty" doc:"Only send events for these build statuses; if empty, send every status change"`
	Told
}

// NewWebhook configures an outgoing webhook.
type NewWebhook struct {
	URL    string       `json:"url" maxLength:"2048"`
	Repos  string       `json:"repos,omitempty" maxLength:"200"`
	On     []fsm.Status `json:"on,omitempty" maxItems:"6" enum:"queued,running,passed,failed,errored,canceled"`
	Secret string       `json:"secret,omitempty" doc:"Signing secret. By default, the existing secret is kept if the URL is unchanged; otherwise a new one is generated"`
	Anew   bool         `json:"new_secret,omitempty" doc:"Always generate a new secret, for example if the old one was lost"`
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
				Told: deliveryStatsOf(target),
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

var webhookName = regexp.MustCompile(`^[a-z0-9][a-z0-9_.-]*$`)

func (h *notificationHandler) setWebhook(ctx context.Context, in *struct {
	WebhookInput
	Body NewWebhook
},
) (*webhookOutput, error) {
	if !webhookName.MatchString(in.Name) {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"invalid name %.80q: use lowercase letters, digits, dots, dashes and underscores", in.Name)
	}
	if _, err := path.Match(in.Body.Repos, ""); err != nil {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"repos %.80q: want a name or a pattern such as acme/*", in.Body.Repos)
	}
	target := fsm.NotificationTarget{
		Name: fsm.WebhookTargetName(in.Name), Kind: fsm.KindWebhook, URL: in.Body.URL,
		Repos: in.Body.Repos,
		On:    in.Body.On, By: callerOf(ctx).Name,
	}
	existing, known := stateOf(ctx).NotificationTarget(target.Name)
	secret, generated := in.Body.Secret, ""
	if secret != "" && in.Body.Anew {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "secret and new_secret cannot be used together")
	}
	var changed *indexOutput
	var err error
	if secret == "" && known && existing.URL == target.URL && !in.Body.Anew {
		target.Sealed = existing.Sealed
		changed, err = h.proposer.change(ctx, fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: target}})
	} else {
		if secret == "" {
			generated = newWebhookSecret()
		}
		changed, err = h.setTarget(ctx, target, cmp.Or(secret, generated))
	}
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
