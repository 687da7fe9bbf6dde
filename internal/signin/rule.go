package signin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// emailPattern matches only ASCII addresses, because other letters can become ASCII when they are put in lower case.
var emailPattern = lazyregexp.New(`^[!-~]{1,64}@[A-Za-z0-9.-]{1,190}$`)

// teamPattern matches ORGANISATION/TEAM, with a team's name as it is in a URL.
var teamPattern = lazyregexp.New(`^[^/\s@]+/[^/\s]+$`)

func hasTeams(kind fsm.SignInKind) bool { return kind == fsm.SignInGitHub || kind == fsm.SignInGitea }

// Printable reports whether text can be stored as an ID or a group, and shown in a terminal.
func Printable(text string) bool {
	return text != "" && len(text) <= fsm.MaxProfileText && utf8.ValidString(text) &&
		!strings.ContainsFunc(text, display.Hidden)
}

// ParseRule returns the rule, without a role, for a user's description of people, such as "group:ops". Pass it to
// ResolveLogin before storing it.
func ParseRule(provider fsm.SignInKind, who string) (fsm.AllowRule, error) {
	kind, value, _ := strings.Cut(who, ":")
	isForge := provider != fsm.SignInOIDC
	switch {
	case !Printable(value):
	case isForge && kind == "user":
		return fsm.AllowRule{Match: fsm.MatchID, Login: strings.ToLower(value)}, nil
	case kind == "id" && (!isForge || strings.Trim(value, "0123456789") == ""):
		return fsm.AllowRule{Match: fsm.MatchID, Value: value}, nil
	case !isForge && kind == "group":
		return fsm.AllowRule{Match: fsm.MatchGroup, Value: value}, nil
	case !isForge && kind == "email":
		if !emailPattern.MatchString(value) {
			return fsm.AllowRule{}, errors.New("want an address, or *@example.com for a whole domain")
		}
		return fsm.AllowRule{Match: fsm.MatchEmail, Value: strings.ToLower(value)}, nil
	case hasTeams(provider) && kind == "team" && !teamPattern.MatchString(value):
		return fsm.AllowRule{}, errors.New("want team:ORG/TEAM, with both names as they are in the team's URL")
	case isForge && (kind == "org" || kind == "group"), hasTeams(provider) && kind == "team":
		return fsm.AllowRule{Match: fsm.MatchGroup, Value: strings.ToLower(value)}, nil
	}
	if hasTeams(provider) {
		return fsm.AllowRule{}, errors.New("want org:NAME, team:ORG/TEAM, user:LOGIN or id:NUMBER")
	}
	if isForge {
		return fsm.AllowRule{}, errors.New("want org:NAME, group:PATH, user:LOGIN or id:NUMBER")
	}
	return fsm.AllowRule{}, errors.New("want group:NAME, email:ADDRESS or id:SUBJECT")
}

// ResolveLogin completes a rule for a forge's user with that user's ID, because a login can pass to another person.
func (c *Client) ResolveLogin(ctx context.Context, p *fsm.SignInProvider, rule *fsm.AllowRule) (err error) {
	if rule.Login == "" {
		return nil
	}
	if rule.Value, err = c.forgeUserID(ctx, p, rule.Login); err != nil {
		return fmt.Errorf("cannot read the user's public profile (%w); "+
			"use id:NUMBER, which the sign-in page shows after a refused sign-in", err)
	}
	return nil
}
