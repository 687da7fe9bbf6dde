package settings

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/pipeline"
)

// The settings for the identity of jobs.
const (
	OIDCIssuer     = "oidc-issuer"
	VaultURL       = "vault-url"
	VaultAuthPath  = "vault-auth-path"
	VaultNamespace = "vault-namespace"
	VaultRole      = "vault-role"
	VaultSecrets   = "vault-secrets"
)

const identitySection = "Identity of jobs"

// identitySettings restricts the address of Vault, because the leader connects to it.
func identitySettings() []Definition {
	return []Definition{
		{
			Name: OIDCIssuer, Kind: KindText, Scope: ClusterOnly, normalize: normalizeServiceURL,
			Label: "Issuer of ID tokens", Section: identitySection, Example: "https://ci.example.com",
			Summary: "URL under which clouds find the keys of the jobs' ID tokens; without it, jobs get none",
		},
		{
			Name: VaultURL, Kind: KindText, Scope: Anywhere, Restricted: true, normalize: normalizeServiceURL,
			Label: "Address of Vault", Section: identitySection, Example: "https://vault.example.com:8200",
			Summary: "Vault or OpenBao server from which jobs read secrets; it is also the audience of their logins",
		},
		{
			Name: VaultAuthPath, Kind: KindText, Scope: Anywhere, Default: "jwt", check: credential.CheckVaultPath,
			Label: "Login path in Vault", Section: identitySection, Restricted: true,
			Summary: "Path at which Vault's JWT method is enabled",
		},
		{
			Name: VaultNamespace, Kind: KindText, Scope: Anywhere, check: credential.CheckVaultPath,
			Label: "Namespace in Vault", Section: identitySection, Example: "engineering",
			Summary: "Namespace of the logins and the secrets",
		},
		{
			Name: VaultRole, Kind: KindText, Scope: Anywhere, check: credential.CheckVaultRole,
			Label: "Role in Vault", Section: identitySection, Example: "ci",
			Summary: "Role of the jobs that name none; without it, the login method's default role",
		},
		{
			Name: VaultSecrets, Kind: KindFile, Scope: Anywhere, check: checkVaultSecrets,
			Label: "Secrets in Vault", Section: identitySection, Example: "NPM_TOKEN=secret/data/npm#token",
			Summary: "Secrets that are read from Vault unless the cluster stores them, as NAME=PATH#FIELD on each line",
		},
	}
}

// normalizeServiceURL accepts the base URL of a service that is trusted with tokens. It removes a final slash.
func normalizeServiceURL(value string) (string, error) {
	u, err := url.Parse(value)
	switch {
	case err != nil, u.Hostname() == "", u.User != nil, strings.ContainsAny(value, "?# "):
		return "", errors.New("use a URL such as https://example.com, without a user, a query or a fragment")
	case u.Scheme != "https" && (u.Scheme != "http" || !isLoopback(u.Hostname())):
		return "", errors.New("use https; http is accepted only for localhost")
	}
	return strings.TrimRight(value, "/"), nil
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

func checkVaultSecrets(value string) error {
	for entry := range strings.FieldsSeq(value) {
		name, ref, _ := strings.Cut(entry, "=")
		_, _, err := credential.SplitVaultRef(ref)
		if err == nil {
			err = pipeline.CheckVariableName(name)
		}
		if err != nil {
			return fmt.Errorf("%.80q is not NAME=PATH#FIELD: %w", entry, err)
		}
	}
	return nil
}
