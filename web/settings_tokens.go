package web

import (
	"cmp"
	"net/http"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

func tokensPanel(u *userAPI) (*panel, error) {
	tokens, err := readList[api.Token](u, "tokens", nil)
	if err != nil {
		return nil, err
	}
	pn := &panel{
		ID: "tokens", Title: "Tokens", Empty: "No tokens.", Form: tokenForm(u),
		Intro: "People and scripts use API tokens to sign in and to call the API. " +
			"The cluster's built-in admin token is not listed.",
	}
	for _, t := range tokens {
		revoke := u.removeButton("token "+t.Name, "/tokens/"+segment(t.ID),
			"The token stops working at once, and every session that was signed in with it ends.")
		revoke.Button = "Revoke"
		pn.Rows = append(pn.Rows, row{Name: t.Name, Facts: tokenFacts(t), Buttons: []*form{revoke}})
	}
	return pn, nil
}

func tokenFacts(t api.Token) []fact {
	return []fact{{Text: string(t.Role) + " for " + tokenScope(t.Repos)}, expiryFact(t.Expires), {"created by " + t.By, t.At}}
}

func tokenScope(repos []string) string { return cmp.Or(strings.Join(repos, ", "), "all repositories") }

func expiryFact(expires time.Time) fact {
	switch {
	case expires.IsZero():
		return fact{Text: "never expires"}
	case expires.After(time.Now()):
		return fact{Text: "expires on " + expires.UTC().Format("2006-01-02 15:04 UTC")}
	}
	return fact{"expired", expires}
}

// tokenLifetimes are the choices for a token's expires_in.
var tokenLifetimes = []option{
	{"24h", "in 1 day"}, {"168h", "in 7 days"}, {"720h", "in 30 days"}, {"2160h", "in 90 days"},
	{"8760h", "in 1 year"}, {"", "never"},
}

func tokenForm(u *userAPI) *form {
	return &form{
		ID: "add-token", Title: "Create a token", Button: "Create token",
		Fields: []*field{
			{Name: "name", Kind: textField, Label: "Name", Required: true, Help: "Shown in timelines and the audit log."},
			{Name: "role", Kind: selectField, Label: "Role", Required: true, Options: []option{
				{string(fsm.RoleReader), "reader: view builds and logs"},
				{string(fsm.RoleDeveloper), "developer: also run builds"},
				{string(fsm.RoleAdmin), "admin: also change settings"},
			}},
			{
				Name: "repos", Kind: textField, Label: "Repositories",
				Help: "Names or patterns such as acme/*, separated by commas. Leave it empty for all repositories and the cluster.",
			},
			{Name: "expires_in", Kind: selectField, Label: "Expires", Value: "2160h", Options: tokenLifetimes},
		},
		submit: func(in values) (outcome, error) {
			var created api.CreatedToken
			err := u.write(http.MethodPost, "/tokens", api.NewToken{
				Name: in.Get("name"), Role: fsm.Role(in.Get("role")), Repos: in.list("repos"), ExpiresIn: in.Get("expires_in"),
			}, &created)
			return showOnce("Token "+created.Name, created.Secret), err
		},
	}
}

// showOnce returns the outcome of a form that generated a secret.
func showOnce(label, secret string) outcome {
	return outcome{Notice: &notice{
		Text: "Saved. Copy this value now: it will not be shown again.", Secret: &copyField{"new-secret", label, secret},
	}}
}
