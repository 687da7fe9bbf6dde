package forgetest

import (
	"net/http"
	"slices"
	"strings"
)

// BotLogin is the login of the user that Forge.Token belongs to.
const BotLogin = "ci-bot"

// User is an account with one token.
type User struct {
	ID                 int64
	Login, Name, Email string
	Token              string
	// OAuth is true for an OAuth token, which GitLab accepts only as a bearer token.
	OAuth bool
	// Scopes are the token's scopes, as the forge names them. If it is nil, the token has all scopes.
	Scopes []string
	// Permissions makes the token a fine-grained one on GitHub, for example {"statuses": "write"}.
	Permissions map[string]string
	Orgs        []string
	// Teams has each team as ORGANIZATION/NAME. On GitHub, the names of the teams above it can precede NAME.
	Teams []string
	// Repos has the user's role in each repository: "read", "write" or "admin".
	Repos map[string]string
}

// AddUser adds a user, or replaces the one with the same token.
func (f *Forge) AddUser(u User) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.users = append(slices.DeleteFunc(f.users, func(old User) bool { return old.Token == u.Token }), u)
}

// SetToken changes the token of BotLogin.
func (f *Forge) SetToken(token string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.Token = token
}

// userOf returns the owner of a token, or nil.
func (f *Forge) userOf(token string) *User {
	if token == "" {
		return nil
	}
	if token == f.Token {
		bot := &User{ID: 1, Login: BotLogin, Token: token, Repos: make(map[string]string)}
		for _, project := range f.Projects {
			bot.Repos[project] = "admin"
		}
		return bot
	}
	if i := slices.IndexFunc(f.users, func(u User) bool { return u.Token == token }); i >= 0 {
		return &f.users[i]
	}
	return f.App.userOf(token)
}

// isBot reports whether a login is that of a GitHub App.
func (f *Forge) isBot(login string) bool {
	return f.Kind == "github" && strings.HasSuffix(login, "[bot]")
}

// userObject describes the sender of an event, or an author.
func (f *Forge) userObject(login string) object {
	user := object{"login": login}
	if f.isBot(login) {
		user["type"] = "Bot"
	} else if f.Kind == "github" {
		user["type"] = "User"
	}
	return user
}

// need is the access that an operation requires.
type need int

const (
	nothing need = iota
	appKey
	anyToken
	readUser
	readOrgs
	readRepos
	readCode
	writeStatuses
	manageHooks
	readStatuses
	readChecks
	writeChecks
	readComments
	writeComments
	readPulls
)

// scopesFor lists the scopes that each grant an access. Without an entry, every token has it.
var scopesFor = map[string]map[need][]string{
	"github": {
		readOrgs: {"read:org", "user", "repo"}, readCode: {"repo"}, writeStatuses: {"repo", "repo:status"},
		manageHooks: {"repo", "admin:repo_hook"}, readComments: {"repo"}, writeComments: {"repo"}, readPulls: {"repo"},
	},
	"gitlab": {
		readUser: {"api", "read_api", "read_user"}, readOrgs: {"api", "read_api"}, readRepos: {"api", "read_api"},
		readCode: {"api", "read_repository"}, writeStatuses: {"api"}, manageHooks: {"api"},
		readComments: {"api", "read_api"}, writeComments: {"api"}, readPulls: {"api", "read_api"},
	},
	"gitea": {
		readUser: {"read:user", "write:user"}, readOrgs: {"read:organization", "write:organization"},
		readRepos: {"read:repository", "write:repository"}, readCode: {"read:repository", "write:repository"},
		writeStatuses: {"write:repository"}, manageHooks: {"write:repository"},
		readComments: {"read:issue", "write:issue"}, writeComments: {"write:issue"},
		readPulls: {"read:repository", "write:repository"},
	},
}

// tokenAllows reports whether the scopes or permissions of the user's token include an access.
func (u *User) tokenAllows(kind string, n need) bool {
	if p := u.Permissions; p != nil {
		allowed, restricted := map[need]bool{
			readCode: p["contents"] != "", writeStatuses: p["statuses"] == "write", manageHooks: p["repository_hooks"] == "write",
			readStatuses: p["statuses"] != "", readChecks: p["checks"] != "", writeChecks: p["checks"] == "write",
			readComments: p["pull_requests"] != "", writeComments: p["pull_requests"] == "write",
			readPulls: p["pull_requests"] != "",
		}[n]
		return allowed || !restricted
	}
	scopes := scopesFor[kind][n]
	return u.Scopes == nil || scopes == nil ||
		slices.ContainsFunc(scopes, func(s string) bool { return slices.Contains(u.Scopes, s) })
}

var roleRank = map[string]int{"read": 1, "write": 2, "admin": 3}

// authenticate returns the user whose token is in the headers that the forge reads.
func (c *call) authenticate() *User {
	scheme, token, _ := strings.Cut(c.r.Header.Get("Authorization"), " ")
	if scheme == "Bearer" || scheme == "token" && c.Kind != "gitlab" {
		return c.userOf(token)
	}
	if u := c.userOf(c.r.Header.Get("Private-Token")); c.Kind == "gitlab" && u != nil && !u.OAuth {
		return u
	}
	return nil
}

// authorize checks the token, its scopes and the user's role, in that order. It responds if one is insufficient.
func (c *call) authorize(n need) bool {
	switch n {
	case nothing:
		return true
	case appKey:
		return c.verifyAppKey()
	}
	if c.user = c.authenticate(); c.user == nil {
		c.fail(http.StatusUnauthorized, map[string]string{
			"github": "Bad credentials", "gitlab": "401 Unauthorized", "gitea": "invalid username, password or token",
		}[c.Kind])
		return false
	}
	if slices.Contains(c.disabled, c.user.ID) {
		c.fail(http.StatusForbidden, map[string]string{
			"github": "Sorry. Your account was suspended.", "gitlab": "403 Forbidden - Your account has been blocked.",
			"gitea": "This account is prohibited from signing in, please contact your site administrator.",
		}[c.Kind])
		return false
	}
	if c.Kind == "github" && c.user.Permissions == nil {
		c.w.Header().Set("X-OAuth-Scopes", strings.Join(c.scopes("repo", "read:org"), ", "))
	}
	role := roleRank[c.user.Repos[c.project]]
	switch {
	case c.Kind == "gitea" && strings.HasPrefix(c.r.URL.Path, c.Path()+"/user/") && !c.user.tokenAllows(c.Kind, readUser):
		c.refuseScope(readUser) // all routes below /user need that scope too
	case c.isBot(c.user.Login) && strings.HasPrefix(c.r.URL.Path+"/", c.Path()+"/user/"): // an installation has no user
		c.refuseScope(n)
	case !c.user.tokenAllows(c.Kind, n):
		c.refuseScope(n)
	case c.project == "":
		return true
	case !slices.Contains(c.Projects, c.project), role == 0 && !slices.Contains(c.Public, c.project):
		c.notFound()
	case role >= map[need]int{writeStatuses: roleRank["write"], manageHooks: roleRank["admin"]}[n]:
		return true
	case c.Kind == "github":
		c.notFound() // GitHub hides operations that the user's role does not allow
	default:
		c.fail(http.StatusForbidden, "403 Forbidden")
	}
	return false
}

// scopes returns the scopes of the caller's token, or all if it has all of them.
func (c *call) scopes(all ...string) []string {
	if c.user.Scopes == nil {
		return all
	}
	return c.user.Scopes
}

func (c *call) refuseScope(n need) {
	switch {
	case c.user.Login == AppLogin:
		c.fail(http.StatusForbidden, "Resource not accessible by integration")
	case c.user.Permissions != nil:
		c.fail(http.StatusForbidden, "Resource not accessible by personal access token")
	case c.Kind == "github":
		c.notFound()
	case c.Kind == "gitlab":
		c.send(http.StatusForbidden, object{"error": "insufficient_scope", "scope": strings.Join(scopesFor[c.Kind][n], " ")})
	default:
		c.fail(http.StatusForbidden, "token does not have at least one of required scope(s): ["+scopesFor[c.Kind][n][0]+"]")
	}
}

func (c *call) getUser() {
	u := object{"id": c.user.ID, "email": c.user.Email}
	switch c.Kind {
	case "github":
		u["login"], u["name"] = c.user.Login, c.user.Name
	case "gitlab":
		u["username"], u["name"] = c.user.Login, c.user.Name
	default:
		u["login"], u["full_name"] = c.user.Login, c.user.Name
	}
	c.send(http.StatusOK, u)
}

func (c *call) getToken() {
	c.send(http.StatusOK, object{"id": 1, "active": true, "user_id": c.user.ID, "scopes": c.scopes("api")})
}

func (c *call) listOrgs() {
	key := map[string]string{"github": "login", "gitlab": "full_path", "gitea": "name"}[c.Kind]
	var orgs []object
	for i, name := range c.user.Orgs {
		orgs = append(orgs, object{"id": i + 1, key: name})
	}
	c.send(http.StatusOK, c.page(orgs))
}
