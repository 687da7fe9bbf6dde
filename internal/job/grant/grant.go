// Package grant holds the result of fsm.State.JobGrant: everything that an attempt of a job may use. Package fsm
// makes the decision. Other packages copy or display it, and decide nothing.
package grant

import (
	"cmp"

	"github.com/codepr/narwhal/internal/job/credential"
)

// Grant holds everything that a job may use under the current settings.
type Grant struct {
	// Level is the build's fsm.TrustLevel, and Reason explains it.
	Level, Reason string
	// Bot is the login of the bot whose build this is, or empty.
	Bot string
	// Refusal is the rule that forbids the job to run, because of its environment, a capability, a secret, an image push
	// or its trigger. A refused job gets no secrets and no scopes.
	Refusal string
	// Withheld lists what the job runs without.
	Withheld []Withheld
	// Notices holds the lines that the job's log has about some of those.
	Notices []string

	// PrivateEngine is true if the job's current attempt has a Docker engine of its own. NoPrivateEngine is the rule that
	// withholds it. A plan job, and a job without an attempt, have only the rule for their build.
	PrivateEngine   bool
	NoPrivateEngine string
	// NoEngine and NoBuilder are the rules that withhold the capabilities docker and image-build, or empty. They are set
	// for a plan job and for a job with actions, whose steps do not declare these capabilities.
	NoEngine, NoBuilder string

	// Secrets holds the encrypted secrets that the job references, by the job's name for them.
	Secrets map[string][]byte
	// PluginSecrets names the Secrets that only isolated plugin steps may receive.
	PluginSecrets []string
	// WithheldSecrets names the secrets that do not become variables of an isolated plugin, by the index of its step.
	WithheldSecrets map[int][]string
	// UnusedSecrets names the secrets that a job of narwhal.yml references, and runs without.
	UnusedSecrets []string
	// SecretNames reports for each stored name of a secret whether the build may use it. It is set for a plan job, whose
	// conditions can test that. VerifiedSecretNames replaces it if that job has yet to verify the commit, and succeeds.
	SecretNames, VerifiedSecretNames map[string]bool
	// Registries holds the encrypted logins that the job may use, by registry host.
	Registries map[string][]byte
	// Variables holds the variables from the settings, and PluginVariables names those that isolated plugins get.
	Variables       map[string]string
	PluginVariables []string

	// Identity holds the claims of the job's ID tokens. If the job asks for them and gets none, NoIdentity is the reason.
	Identity   *credential.Claims
	NoIdentity string
	// NoIDTokens is the rule by which the job runs without the ID tokens that it asks for. Identity is then only for Vault.
	NoIDTokens string
	// Vault holds the locations of the secrets that are read with that identity, by the job's name for them.
	Vault map[string]string

	// ForgeToken is nil unless the job gets a token from a GitHub App.
	ForgeToken *ForgeToken
	// RegistryToken is set if a personal token replaces the job's token in its logins to the forge's registry.
	RegistryToken TokenSource

	// SubmoduleCredentials is true if the repository's credentials may also fetch submodules.
	SubmoduleCredentials bool
	// Includes lists the repositories whose files a plan job may include.
	Includes []Include

	// CacheScopes and ResultScopes list the scopes that the job reads. It writes to the first.
	CacheScopes, ResultScopes []string
	// PackageScope identifies the jobs that may share images with installed packages.
	PackageScope string

	// Reservation is the entry of the reserved node that admits the job's current attempt, if any.
	Reservation string
	// Shell says who may open a shell in the job.
	Shell Shell
}

// TokenSource says where a personal token is stored.
type TokenSource string

// The sources.
const (
	FromRegistry TokenSource = "registry" // the credentials for credential.GitHubRegistry
	FromSecret   TokenSource = "secret"   // the secret credential.ForgeTokenName, which then has no other use
)

// ForgeToken describes the token of a job for its repository.
type ForgeToken struct {
	Forge  string // the name of the connection
	Path   string // of the repository at the forge
	RepoID int64  // the forge's ID, or 0 if it is unknown
	// Permissions has an entry for each scope that the token may have. Cut is the rule that has lowered one, if any.
	Permissions credential.Permissions
	Cut         string
	// PublicOnly is true if the job may have the token only while the forge says that the repository is public.
	PublicOnly bool
	// HasRegistryToken is true if the job does not need this token for packages.
	HasRegistryToken bool
}

// Withheld is something that a job does not get.
type Withheld struct {
	What string `json:"what" doc:"What the job does not get" example:"secret DEPLOY_KEY"`
	Rule string `json:"rule" doc:"The rule that withholds it"`
}

// Include is a repository whose files a pipeline may include.
type Include struct {
	Repo  string
	Forks bool // the pipeline of a fork may include them too
}

// Shell is the requirement for a shell. If Reason is empty, a developer may open one.
type Shell struct {
	// Reason explains why the caller must be an admin of Scope.
	Reason string
	// Scope is a repository, a group, or empty for the cluster.
	Scope string
}

// Trust is the part of a Grant that users see.
type Trust struct {
	Level    string     `json:"level" doc:"protected, repository or fork"`
	Reason   string     `json:"reason" doc:"Why the build has that level"`
	Withheld []Withheld `json:"withheld,omitempty"`
}

// Trust returns the level and everything that is withheld, including a refused run and a developer's shell.
func (g Grant) Trust() Trust {
	t := Trust{Level: g.Level, Reason: g.Reason}
	if g.Refusal != "" {
		t.Withheld = append(t.Withheld, Withheld{What: "permission to run", Rule: g.Refusal})
	}
	t.Withheld = append(t.Withheld, g.Withheld...)
	if g.Shell.Reason != "" {
		rule := "it needs an admin of " + cmp.Or(g.Shell.Scope, "the cluster") + ", because " + g.Shell.Reason
		t.Withheld = append(t.Withheld, Withheld{What: "shell", Rule: rule})
	}
	return t
}
