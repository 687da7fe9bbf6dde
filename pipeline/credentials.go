package pipeline

// This file reads "permissions", "id_tokens" and "vault".

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/job/credential"
)

const (
	maxIDTokens  = 16
	maxAudiences = 8
	maxVaultRef  = 512 // bytes
)

var (
	allScopes = []string{"read-all", "write-all"}

	credentialFields = []field{
		{"permissions", either(choice(allScopes...), permissionsMap), "The access of the job's token for the forge, and id-token: write for ID tokens on request."},
		{"id_tokens", &shape{kind: isMap, elem: object(idTokenSection), names: variableNames}, "OIDC tokens that identify the job, by the name of their variable."},
		{"vault", object(vaultSection), "Secrets that are read from Vault or OpenBao with the job's identity."},
	}

	permissionKeys = append(slices.Clone(credential.Scopes), credential.IDTokenScope)
	permissionsMap = &shape{
		kind: isMap, elem: choice(credential.LevelNames...), names: keyNames{pattern: "^(" + strings.Join(permissionKeys, "|") + ")$"},
	}

	idTokenSection = &section{id: "id_token", where: "in an ID token", required: []string{"aud"}, fields: []field{
		{"aud", textOrTexts, "The audience: the service that the token is for."},
		{"expire_in", text, "How long the token is valid after a step starts; default 10m, at most 1h."},
	}}
	vaultSection = &section{id: "vault", where: `in "vault"`, fields: []field{
		{"role", text, "The role to log in with; the default is the setting vault-role."},
		{"secrets", &shape{kind: isMap, elem: text, names: variableNames}, "PATH#FIELD of each secret, by the name of its variable."},
	}}
)

// credentialSetting applies one of credentialFields to job.
func (r *reader) credentialSetting(job *Job, e entry) {
	if job.Credentials == nil {
		job.Credentials = new(credential.Spec)
	}
	switch spec := job.Credentials; e.key {
	case "permissions":
		spec.Permissions, spec.AnyAudience = credential.Split(r.permissions(e.value))
	case "id_tokens":
		spec.IDTokens = r.idTokens(e.value)
	case "vault":
		r.vault(spec, e.value)
		job.Secrets = union(job.Secrets, slices.Sorted(maps.Keys(spec.Vault)))
	}
}

func (r *reader) permissions(n *yaml.Node) map[string]credential.Level {
	if n.Kind != yaml.MappingNode {
		word, _ := r.keyword(n, "permissions", allScopes, "a map of scopes")
		return map[string]credential.Level{credential.AnyScope: credential.ParseLevel(word)}
	}
	levels := make(map[string]credential.Level)
	all, _ := r.entries(n, "permissions")
	for _, e := range all {
		if !slices.Contains(permissionKeys, e.key) {
			r.errorf(e.at, "permissions: %s", invalidChoice(e.key, permissionKeys))
			continue
		}
		word, _ := r.keyword(e.value, "permissions."+e.key, credential.LevelNames)
		levels[e.key] = credential.ParseLevel(word)
	}
	return levels
}

func (r *reader) idTokens(n *yaml.Node) (tokens map[string]credential.Token) {
	for _, e := range r.secretVariables(n, "id_tokens", maxIDTokens) {
		keyPath := "id_tokens." + e.key
		all, ok := r.fields(e.value, keyPath, idTokenSection)
		if !ok {
			continue
		}
		r.requireKeys(e.value, keyPath, all, idTokenSection)
		var token credential.Token
		for _, key := range all {
			if key.key == "aud" {
				token.Audiences = textsOf(r.oneOrMore(key.value, keyPath+".aud", credential.MaxAudience, maxAudiences))
			} else {
				setParsed(r, &token.Lifetime, key, keyPath+".expire_in", "a duration", durationUpTo(credential.MaxLifetime))
			}
		}
		setEntry(&tokens, e.key, token)
	}
	return tokens
}

func (r *reader) vault(spec *credential.Spec, n *yaml.Node) {
	all, _ := r.fields(n, "vault", vaultSection)
	for _, e := range all {
		if e.key == "secrets" {
			spec.Vault = r.vaultSecrets(e.value)
			continue
		}
		role, ok := r.line(e.value, "vault.role", maxNameLen)
		if err := credential.CheckVaultRole(role); ok && err != nil {
			r.errorf(e.value, "vault.role: %s: %v", quote(role), err)
		}
		spec.VaultRole = role
	}
}

func (r *reader) vaultSecrets(n *yaml.Node) (refs map[string]string) {
	for _, e := range r.secretVariables(n, "vault.secrets", maxSecrets) {
		keyPath := "vault.secrets." + e.key
		ref, ok := r.line(e.value, keyPath, maxVaultRef)
		if !ok {
			continue
		}
		if _, _, err := credential.SplitVaultRef(ref); err != nil {
			r.errorf(e.value, "%s: %s: %v", keyPath, quote(ref), err)
		}
		setEntry(&refs, e.key, ref)
	}
	return refs
}

// secretVariables returns the entries of a map whose keys name the variables of secret values.
func (r *reader) secretVariables(n *yaml.Node, keyPath string, limit int) []entry {
	all, _ := r.entries(n, keyPath)
	if len(all) > limit {
		r.errorf(all[limit].at, "%s: too many entries; the limit is %d", keyPath, limit)
		return nil
	}
	return slices.DeleteFunc(all, func(e entry) bool { return !r.checkSecretVariable(posString{e.key, e.at}, keyPath) })
}

// storedSecretNames returns the SecretNames that do not come from the job's "vault".
func (j *Job) storedSecretNames() []string {
	return slices.DeleteFunc(j.SecretNames(), j.Credentials.InVault)
}
