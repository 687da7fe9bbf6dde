package web

import (
	"net/http"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
)

// sessionsPanel lists all sessions for an admin.
func sessionsPanel(u *userAPI) (*panel, error) {
	sessions, err := readList[api.Session](u, "sessions", nil)
	return &panel{
		ID: "sessions", Title: "Sessions", Empty: "No sessions.", Rows: sessionRows(u, sessions),
		Intro: "A person can sign in again for as long as a rule allows it. " +
			"Sessions that were opened with an API token end when the token is revoked.",
	}, err
}

func sessionRows(u *userAPI, sessions []api.Session) (rows []row) {
	for _, s := range sessions {
		r := row{Name: s.Person, Facts: []fact{
			{Text: map[string]string{"browser": "browser", "cli": "command line"}[s.Client]}, {"signed in", s.At},
			{Text: "expires on " + s.Expires.UTC().Format("2006-01-02 15:04 UTC")},
		}}
		if s.Current {
			r.Facts[0].Text = "this browser"
		} else {
			revoke := u.removeButton("the session of "+s.Person, "/sessions/"+segment(s.ID), "The session ends at once, on every node.")
			revoke.Button = "Revoke"
			r.Buttons = []*form{revoke}
		}
		rows = append(rows, r)
	}
	return rows
}

// accountPage shows a person's roles and own sessions.
func accountPage(u *userAPI) (*settingsPage, error) {
	caller := api.CallerOf(u.request.Context())
	if !caller.IsPerson() {
		return nil, newProblem(http.StatusNotFound, api.CodeNotFound, "you signed in with an API token, which has no account")
	}
	sessions, err := readList[api.Session](u, "sessions", nil)
	if err != nil {
		return nil, err
	}
	sessions = slices.DeleteFunc(sessions, func(s api.Session) bool { return s.PersonID != caller.PersonID })
	roles := &panel{ID: "roles", Title: "Roles", Intro: "Your ID is " + caller.PersonID + "."}
	if len(caller.Groups) > 0 {
		roles.Intro += " Your groups: " + strings.Join(caller.Groups, ", ") + "."
	}
	for _, b := range caller.Roles {
		roles.Rows = append(roles.Rows, row{Name: string(b.Role), Help: strings.TrimPrefix(describeRole(b), string(b.Role)+" ")})
	}
	own := &panel{ID: "sessions", Title: "Sessions", Rows: sessionRows(u, sessions)}
	return &settingsPage{Title: caller.Name, Panels: []*panel{roles, own}}, nil
}

// cliLoginPage asks a person to approve a `narwhal login`.
func cliLoginPage(u *userAPI) (*settingsPage, error) {
	const title = "Log in to the command line"
	caller := api.CallerOf(u.request.Context())
	if !caller.IsPerson() {
		return nil, newProblem(http.StatusForbidden, api.CodeForbidden,
			"you signed in with an API token; sign in through a provider, or give the token to `narwhal login --with-token`")
	}
	approve := &form{
		ID: "approve-login", Button: "Log in as " + caller.Name,
		Fields: []*field{{Name: "code", Kind: textField, Label: "Code from your terminal", Required: true, Focus: true}},
		submit: func(in values) (outcome, error) {
			done := &settingsPage{Title: title, Notice: &notice{Text: "Logged in. You can close this page and return to the terminal."}}
			login := api.CLILogin{Key: u.request.PathValue("key"), Code: in.Get("code")}
			return outcome{Page: done}, u.write(http.MethodPost, "/sessions", login, nil)
		},
	}
	return &settingsPage{Title: title, Panels: []*panel{{
		ID: "login", Form: approve,
		Intro: "Continue only if you ran narwhal login yourself. If someone sent you this link or a code, " +
			"that person would get all of your access.",
	}}}, nil
}
