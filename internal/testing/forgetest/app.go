package forgetest

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"io"
	"maps"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// AppLogin is the login under which GitHub shows the App's actions.
const AppLogin = "narwhal-ci[bot]"

// App is a GitHub App. It is installed on every owner of the forge's projects.
type App struct {
	ID          int64
	Permissions map[string]string
	// TokenLifetime is how long an installation token is valid.
	TokenLifetime time.Duration
	// TokenLag is the number of requests for which a new token is still unknown, as while GitHub replicates it.
	TokenLag int
	// WebhookURL is the URL of the App's own webhook, if it has one.
	WebhookURL string

	webhookSecret string
	installs      int64 // how often the App was installed again
	tokens        []InstallationToken
}

// InstallationToken is a token that the App has requested. Its Permissions are those of the request.
type InstallationToken struct {
	User
	Revoked bool
	owner   string // of the installation
	expires time.Time
	uses    int
}

var appKeyOnce = sync.OnceValue(func() *rsa.PrivateKey {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		panic(err)
	}
	return key
})

// NewApp returns an App with the permissions that narwhal needs.
func NewApp() *App {
	return &App{
		ID: 4242, TokenLifetime: time.Hour,
		Permissions: map[string]string{"metadata": "read", "contents": "read", "statuses": "write", "repository_hooks": "write"},
	}
}

// Key returns the App's private key, as GitHub offers it for download.
func (a *App) Key() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(appKeyOnce())}))
}

// InstallationTokens returns the tokens that were issued since the last installation, oldest first.
func (f *Forge) InstallationTokens() []InstallationToken {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.App.tokens)
}

// SetAppPermission changes a permission of the App and its installations. An empty level removes it, also from the
// existing tokens.
func (f *Forge) SetAppPermission(name, level string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.App.Permissions[name] = level
	if level == "" {
		delete(f.App.Permissions, name)
		for _, t := range f.App.tokens {
			delete(t.Permissions, name)
		}
	}
}

// ReinstallApp revokes the App's tokens and gives its installations new IDs.
func (f *Forge) ReinstallApp() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.App.installs++
	f.App.tokens = nil
}

// indexOf returns the position of a token in a.tokens, or -1. a may be nil.
func (a *App) indexOf(token string) int {
	if a == nil {
		return -1
	}
	return slices.IndexFunc(a.tokens, func(t InstallationToken) bool { return t.Token == token })
}

// ownerOf returns the account of a token's installation.
func (a *App) ownerOf(token string) (owner string, ok bool) {
	if i := a.indexOf(token); i >= 0 {
		return a.tokens[i].owner, true
	}
	return "", false
}

func (a *App) userOf(token string) *User {
	i := a.indexOf(token)
	if i < 0 {
		return nil
	}
	a.tokens[i].uses++
	if t := a.tokens[i]; t.uses > a.TokenLag && !t.Revoked && time.Now().Before(t.expires) {
		return &t.User
	}
	return nil
}

// verifyAppKey checks the request's JSON Web Token, and responds if it is invalid.
func (c *call) verifyAppKey() bool {
	parts := strings.Split(strings.TrimPrefix(c.r.Header.Get("Authorization"), "Bearer "), ".")
	if c.App != nil && len(parts) == 3 {
		var claims struct {
			Iss string
			Exp int64
		}
		payload, _ := base64.RawURLEncoding.DecodeString(parts[1])
		signature, _ := base64.RawURLEncoding.DecodeString(parts[2])
		digest := sha256.Sum256([]byte(parts[0] + "." + parts[1]))
		if rsa.VerifyPKCS1v15(&appKeyOnce().PublicKey, crypto.SHA256, digest[:], signature) == nil &&
			json.Unmarshal(payload, &claims) == nil && claims.Iss == strconv.FormatInt(c.App.ID, 10) {
			if left := time.Until(time.Unix(claims.Exp, 0)); left > 0 && left <= 10*time.Minute {
				return true
			}
		}
	}
	c.fail(http.StatusUnauthorized, "A JSON web token could not be decoded")
	return false
}

func (c *call) getApp() {
	c.send(http.StatusOK, object{"id": c.App.ID, "slug": "narwhal-ci", "name": "narwhal CI", "permissions": c.App.Permissions})
}

// owners returns the accounts on which the App is installed.
func (c *call) owners() (owners []string) {
	for _, project := range c.Projects {
		if owner := path.Dir(project); !slices.Contains(owners, owner) {
			owners = append(owners, owner)
		}
	}
	return owners
}

func (c *call) installationID(owner string) int64 {
	return 1000*(c.App.installs+1) + int64(slices.Index(c.owners(), owner))
}

func (c *call) installationObject(owner string) object {
	return object{"id": c.installationID(owner), "account": object{"login": owner}, "permissions": c.App.Permissions}
}

func (c *call) listInstallations() {
	var all []object
	for _, owner := range c.owners() {
		all = append(all, c.installationObject(owner))
	}
	c.send(http.StatusOK, c.page(all))
}

func (c *call) getInstallation() {
	if !slices.Contains(c.Projects, c.project) {
		c.notFound()
		return
	}
	c.send(http.StatusOK, c.installationObject(path.Dir(c.project)))
}

func (c *call) createInstallationToken() {
	in := struct {
		Repositories []string
		Permissions  map[string]string
	}{}
	if err := json.NewDecoder(c.r.Body).Decode(&in); err != nil && err != io.EOF {
		c.fail(http.StatusBadRequest, "Problems parsing JSON")
		return
	}
	if len(in.Permissions) == 0 {
		in.Permissions = maps.Clone(c.App.Permissions)
	}
	for name, level := range in.Permissions {
		if roleRank[level] == 0 || roleRank[level] > roleRank[c.App.Permissions[name]] {
			c.fail(http.StatusUnprocessableEntity, "The permissions requested are not granted to this installation.")
			return
		}
	}
	t := InstallationToken{
		User:    User{Login: AppLogin, Permissions: in.Permissions, Repos: make(map[string]string)},
		expires: time.Now().Add(c.App.TokenLifetime),
	}
	var repos []object
	for _, project := range c.Projects {
		if strconv.FormatInt(c.installationID(path.Dir(project)), 10) != c.r.PathValue("id") {
			continue
		}
		t.owner = path.Dir(project)
		if in.Repositories == nil || slices.Contains(in.Repositories, path.Base(project)) {
			repos = append(repos, c.repoObject(project))
			t.Repos[project] = "admin"
		}
	}
	switch {
	case t.owner == "":
		c.notFound()
	case len(t.Repos) < len(in.Repositories):
		c.fail(http.StatusUnprocessableEntity, "There is at least one repository that does not exist or is not accessible")
	default:
		t.Token = "ghs_" + rand.Text()
		c.App.tokens = append(c.App.tokens, t)
		c.send(http.StatusCreated, object{
			"token": t.Token, "expires_at": t.expires.UTC(), "permissions": t.Permissions, "repositories": repos,
		})
	}
}

func (c *call) revokeInstallationToken() {
	if c.user.Login != AppLogin {
		c.fail(http.StatusForbidden, "This endpoint requires an installation access token")
		return
	}
	c.App.tokens[c.App.indexOf(c.user.Token)].Revoked = true
	c.w.WriteHeader(http.StatusNoContent)
}

// serveAppWebhook returns or changes the configuration of the App's webhook.
func (c *call) serveAppWebhook() {
	config := struct{ URL, Secret string }{c.App.WebhookURL, c.App.webhookSecret}
	if config.URL == "" {
		c.notFound()
	} else if c.r.Method == http.MethodGet || c.decode(&config) {
		c.App.WebhookURL, c.App.webhookSecret = config.URL, config.Secret
		c.send(http.StatusOK, object{"url": config.URL, "content_type": "json", "secret": "********", "insecure_ssl": "0"})
	}
}

func (c *call) listInstalledRepos() {
	repos := c.reposOfUser(1)
	c.send(http.StatusOK, object{"total_count": len(repos), "repositories": c.page(repos)})
}
