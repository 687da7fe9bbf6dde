package web

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

func workerTokensPanel(u *userAPI) (*panel, error) {
	tokens, err := readList[api.WorkerToken](u, "worker-tokens", nil)
	if err != nil {
		return nil, err
	}
	pn := &panel{
		ID: "worker-tokens", Title: "Worker tokens", Empty: "No worker tokens.", Form: workerTokenForm(u),
		Intro: "A worker runs jobs, and has none of the cluster's keys. Its token fixes the jobs that it gets. " +
			"The tokens that pools create for their machines are not listed.",
	}
	for _, t := range tokens {
		if t.Pool != "" {
			continue
		}
		revoke := u.removeButton("worker token "+t.Name, "/worker-tokens/"+segment(t.ID),
			"Its workers are disconnected at once, and their jobs run again elsewhere.")
		revoke.Button = "Revoke"
		pn.Rows = append(pn.Rows, row{Name: t.Name, Facts: workerTokenFacts(&t), Buttons: []*form{revoke}})
	}
	return pn, nil
}

func workerTokenFacts(t *api.WorkerToken) []fact {
	var levels []string
	for _, level := range t.Trust {
		levels = append(levels, string(level))
	}
	facts := []fact{{Text: fmt.Sprintf("trust level %s for %s", strings.Join(levels, " or "), tokenScope(t.Repos))}}
	for _, key := range slices.Sorted(maps.Keys(t.Labels)) {
		facts = append(facts, fact{Text: key + "=" + t.Labels[key]})
	}
	if len(t.Allow) > 0 {
		facts = append(facts, fact{Text: "allows " + strings.Join(t.Allow, ", ")})
	}
	if t.Ephemeral {
		facts = append(facts, fact{Text: "ephemeral"})
	}
	switch {
	case t.Used:
		facts = append(facts, fact{Text: "single-use, used"})
	case t.SingleUse:
		facts = append(facts, fact{Text: "single-use"})
	}
	return append(facts, fact{Text: display.Count(t.Workers, "worker")}, expiryFact(t.Expires), fact{"created by " + t.By, t.At})
}

func workerTokenForm(u *userAPI) *form {
	return &form{
		ID: "add-worker-token", Title: "Create a worker token", Button: "Create token",
		Fields: []*field{
			{Name: "name", Kind: textField, Label: "Name", Required: true, Help: "The names of its workers start with it."},
			{
				Name: "trust", Kind: selectField, Label: "Trust level", Required: true,
				Help: "A job can take over its worker, so a worker runs the jobs of only one level.",
				Options: []option{
					{"", "choose a level"},
					{string(fsm.TrustProtected), "protected: protected branches and tags"},
					{string(fsm.TrustRepository), "repository: other refs, and narwhal push"},
					{string(fsm.TrustFork), "fork: pull requests from forks"},
				},
			},
			{
				Name: "repos", Kind: textField, Label: "Repositories",
				Help: "Names or patterns such as acme/*, separated by commas. Leave it empty for all repositories.",
			},
			{Name: "labels", Kind: textField, Label: "Labels", Help: "Labels such as disk=ssd, separated by commas."},
			{
				Name: "allow", Kind: textField, Label: "Capabilities",
				Help: "The values that a worker's --allow may have, such as docker, separated by commas.",
			},
			{Name: "options", Kind: checkboxesField, Label: "Options", Options: []option{
				{"ephemeral", "ephemeral: each worker gets one job"}, {"single-use", "single-use: only one worker can join"},
			}},
			{
				Name: "expires_in", Kind: selectField, Label: "Expires", Options: tokenLifetimes,
				Help: "After that, no new worker can join.",
			},
		},
		submit: func(in values) (outcome, error) { return createWorkerToken(u, in) },
	}
}

func createWorkerToken(u *userAPI, in values) (outcome, error) {
	chosen := in.Values["options"]
	t := api.NewWorkerToken{
		Name: in.Get("name"), Trust: []fsm.TrustLevel{fsm.TrustLevel(in.Get("trust"))}, Labels: map[string]string{},
		Repos: in.list("repos"), Allow: in.list("allow"), ExpiresIn: in.Get("expires_in"),
		Ephemeral: slices.Contains(chosen, "ephemeral"), SingleUse: slices.Contains(chosen, "single-use"),
	}
	for _, label := range in.list("labels") {
		key, value, ok := strings.Cut(label, "=")
		if !ok {
			return outcome{}, newProblem(http.StatusUnprocessableEntity, api.CodeInvalid, "labels: %.80q is not key=value", label)
		}
		t.Labels[key] = value
	}
	var created api.CreatedWorkerToken
	err := u.write(http.MethodPost, "/worker-tokens", t, &created)
	out := showOnce("Worker token "+created.Name, created.Secret)
	out.Notice.Text += " Save it as worker-token on the worker's host, and run: " + created.Command
	return out, err
}
