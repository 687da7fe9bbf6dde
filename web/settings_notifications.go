package web

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

func forgesPanel(u *userAPI) (*panel, error) {
	forges, err := readList[api.Forge](u, "forges", nil)
	if err != nil {
		return nil, err
	}
	pn := &panel{
		ID: "forges", Title: "Forges", Empty: "No forges.", Links: pickerLinks(forges),
		Form: connectForm(u, api.Forge{}), Alternative: forgeForm(u, api.Forge{}),
		Intro: "narwhal reports the status of each build to the forge that hosts its repository. " +
			"At a connected forge, it also registers webhooks and clones private repositories.",
	}
	for _, f := range forges {
		if f.WebURL != "" {
			pn.Rows = append(pn.Rows, withJobStatuses(u, f, connectedForgeRow(u, f)))
			continue
		}
		r := deliveryRow(f.Address, f.Told, fact{Text: string(f.Kind)}, fact{Text: f.URL})
		r.Edit = forgeForm(u, f)
		r.Buttons = []*form{u.removeButton("forge "+f.Address, "/forges/"+segment(f.Address),
			"Its token is deleted, and builds no longer report their status to it.")}
		pn.Rows = append(pn.Rows, withJobStatuses(u, f, r))
	}
	return pn, nil
}

// withJobStatuses adds the state of a forge's job statuses to its row, and a button that changes it.
func withJobStatuses(u *userAPI, f api.Forge, r row) row {
	label := "Turn on job statuses"
	if f.JobStatuses {
		label = "Turn off job statuses"
		r.Facts = append(r.Facts, fact{Text: "a status for each job"})
	}
	change := api.ForgeChange{JobStatuses: new(!f.JobStatuses)}
	r.Buttons = slices.Insert(r.Buttons, 0, &form{
		ID: formID("job-statuses", f.Address, strconv.FormatBool(*change.JobStatuses)), Button: label, Target: "for forge " + f.Address,
		submit: func(values) (outcome, error) {
			return saved, u.write(http.MethodPatch, "/forges/"+segment(f.Address), change, nil)
		},
	})
	return r
}

// forgeForm returns the form that edits old, or that adds a forge if old is the zero value.
func forgeForm(u *userAPI, old api.Forge) *form {
	f := &form{
		ID: formID("edit", old.Address), Button: "Save forge", Target: "forge " + old.Address,
		Fields: []*field{
			{Name: "kind", Kind: selectField, Label: "Kind", Value: string(old.Kind), Options: []option{
				{"", "Detect from a public host"}, {string(fsm.KindGitHub), "GitHub"},
				{string(fsm.KindGitLab), "GitLab"}, {string(fsm.KindGitea), "Gitea or Forgejo"},
			}},
			{Name: "url", Kind: urlField, Label: "API URL", Value: old.URL, Help: "Leave it empty for the standard HTTPS location."},
			{Name: "token", Kind: passwordField, Label: "Access token", Required: true, Help: "It needs permission to set commit statuses."},
		},
		submit: func(in values) (outcome, error) {
			body := api.NewForge{Kind: fsm.TargetKind(in.Get("kind")), URL: in.Get("url"), Token: strings.TrimSpace(in.Get("token"))}
			return saved, u.write(http.MethodPut, "/forges/"+segment(cmp.Or(old.Address, in.Get("address"))), body, nil)
		},
	}
	if old.Address == "" {
		f.ID, f.Title = "add-forge", "Send only commit statuses"
		f.Fields = append([]*field{{
			Name: "address", Kind: textField, Label: "Address", Required: true, Placeholder: "github.com",
			Help: "A host, or a host and a group such as git.example.com/acme.",
		}}, f.Fields...)
	}
	return f
}

func webhooksPanel(u *userAPI) (*panel, error) {
	hooks, err := readList[api.Webhook](u, "webhooks", nil)
	if err != nil {
		return nil, err
	}
	pn := &panel{
		ID: "webhooks", Title: "Outgoing webhooks", Empty: "No outgoing webhooks.", Form: webhookForm(u, api.Webhook{}),
		Intro: "narwhal sends a chat message or a signed JSON event to each URL when the status of a build changes.",
	}
	for _, h := range hooks {
		r := deliveryRow(h.Name, h.Told, fact{Text: h.URL}, fact{Text: "for " + cmp.Or(h.Repos, "all repositories")},
			fact{Text: "on " + cmp.Or(strings.Join(convertStrings[string](h.On), ", "), "every status")})
		if h.OnChange {
			r.Facts = slices.Insert(r.Facts, 3, fact{Text: "only when the result changes"})
		}
		if h.Format != "" {
			r.Facts = slices.Insert(r.Facts, 0, fact{Text: strings.TrimSpace(string(h.Format) + " " + h.Room)})
		}
		r.Edit = webhookForm(u, h)
		r.Buttons = []*form{webhookTestButton(u, h.Name), u.removeButton("webhook "+h.Name, "/webhooks/"+segment(h.Name),
			"Its secret is deleted, and its pending events are not sent.")}
		pn.Rows = append(pn.Rows, r)
	}
	return pn, nil
}

// webhookForm returns the form that edits old, or that adds a webhook if old is the zero value.
func webhookForm(u *userAPI, old api.Webhook) *form {
	f := &form{
		ID: formID("edit", old.Name), Button: "Save webhook", Target: "webhook " + old.Name,
		Fields: append(webhookDestinationFields(old), webhookFilterFields(old)...),
		submit: func(in values) (outcome, error) { return saveWebhook(u, cmp.Or(old.Name, in.Get("name")), in) },
	}
	if old.Name == "" {
		f.ID, f.Title = "add-webhook", "Add a webhook"
		f.Fields = append([]*field{{Name: "name", Kind: textField, Label: "Name", Required: true, Placeholder: "chat"}}, f.Fields...)
	}
	return f
}

func webhookDestinationFields(old api.Webhook) []*field {
	secretHelp := "Leave it empty to keep the current secret. A new URL needs a new one."
	if old.Name == "" {
		secretHelp = "For JSON events, leave it empty to generate one. For Matrix, enter an access token."
	}
	return []*field{
		{Name: "format", Kind: selectField, Label: "Format", Value: string(old.Format), Options: []option{
			{"", "Signed JSON event"}, {string(fsm.FormatSlack), "Slack"}, {string(fsm.FormatDiscord), "Discord"},
			{string(fsm.FormatMatrix), "Matrix"}, {string(fsm.FormatTeams), "Microsoft Teams"},
		}},
		{
			Name: "url", Kind: urlField, Label: "URL", Required: true, Value: old.URL, Placeholder: "https://chat.example.com/hook",
			Help: "For Matrix, the homeserver. The URLs of other chat services are encrypted and not shown again.",
		},
		{Name: "room", Kind: textField, Label: "Matrix room ID", Value: old.Room, Placeholder: "!abc:example.com"},
		{Name: "secret", Kind: passwordField, Label: "Signing secret or Matrix token", Help: secretHelp},
	}
}

func webhookFilterFields(old api.Webhook) []*field {
	onChange := ""
	if old.OnChange {
		onChange = "true"
	}
	return []*field{
		{
			Name: "repos", Kind: textField, Label: "Repositories", Value: old.Repos,
			Help: "A name or a pattern such as acme/*. Leave it empty for all repositories.",
		},
		{
			Name: "on", Kind: checkboxesField, Label: "Statuses",
			Options: options(fsm.Queued, fsm.Running, fsm.Passed, fsm.Failed, fsm.Errored, fsm.Canceled, fsm.Skipped),
			Checked: convertStrings[string](old.On),
			Help:    "Select none for the default: every status as JSON events, or passed, failed, errored and skipped in a chat.",
		},
		{Name: "on_change", Kind: selectField, Label: "Send", Value: onChange, Options: []option{
			{"", "For every build"}, {"true", "Only when the result changes"},
		}},
	}
}

func saveWebhook(u *userAPI, name string, in values) (outcome, error) {
	var generated api.WebhookSecret
	err := u.write(http.MethodPut, "/webhooks/"+segment(name), api.NewWebhook{
		URL: in.Get("url"), Repos: in.Get("repos"), On: convertStrings[fsm.Status](in.Values["on"]), Secret: in.Get("secret"),
		Format: fsm.ChatFormat(in.Get("format")), Room: in.Get("room"), OnChange: in.Get("on_change") != "",
	}, &generated)
	if generated.Secret == "" {
		return saved, err
	}
	return showOnce("Signing secret of "+name, generated.Secret), err
}

func webhookTestButton(u *userAPI, name string) *form {
	return &form{
		ID: formID("test", name), Button: "Send test", Target: "to webhook " + name,
		submit: func(values) (outcome, error) {
			var result fsm.DeliveryResult
			err := u.write(http.MethodPost, "/webhooks/"+segment(name)+"/test", nil, &result)
			label := deliveryLabel(result)
			return outcome{Notice: &notice{Text: "Test event for " + name + ": " + label.Text, Bad: label.Shape != fsm.Passed}}, err
		},
	}
}

// deliveryRow returns the row of a forge or a webhook, with the result of its last delivery.
func deliveryRow(name string, stats api.DeliveryStats, facts ...fact) row {
	r := row{Name: name, Facts: facts}
	if stats.Last != nil {
		r.Status = new(deliveryLabel(*stats.Last))
		r.Facts = append(r.Facts, fact{"last delivery", stats.Last.At})
	}
	if stats.Waiting > 0 {
		r.Facts = append(r.Facts, fact{Text: fmt.Sprintf("%d pending", stats.Waiting)})
	}
	if stats.RateLimit != "" {
		r.Facts = append(r.Facts, fact{Text: stats.RateLimit})
	}
	if stats.Dropped > 0 {
		r.Facts = append(r.Facts, fact{Text: fmt.Sprintf("%d dropped", stats.Dropped)})
	}
	return r
}

func deliveryLabel(result fsm.DeliveryResult) statusLabel {
	label := statusLabel{fsm.Failed, "not delivered"}
	if result.Fate == fsm.Delivered {
		label = statusLabel{fsm.Passed, "delivered"}
	}
	if result.Code != 0 {
		label.Text += fmt.Sprintf(" (HTTP %d)", result.Code)
	}
	if result.Text != "" {
		label.Text += ": " + result.Text
	}
	return label
}

// convertStrings converts a list between string types.
func convertStrings[To, From ~string](from []From) []To {
	var out []To
	for _, s := range from {
		out = append(out, To(s))
	}
	return out
}
