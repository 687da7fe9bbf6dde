package grant

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/pipeline"
)

// MayPublish reports whether a job asks for a means to change another system: an identity, a write permission, a
// capability or a secret. request has the permissions of its token, and secrets names the existing secrets that it reads.
func MayPublish(j *pipeline.Job, request credential.Permissions, secrets []string) bool {
	asked := j.Credentials
	usesIdentity := asked.WantsIDTokens() || asked != nil && len(asked.Vault) > 0
	writes := slices.ContainsFunc(credential.Scopes, func(scope string) bool { return request.Of(scope) == credential.Write })

	// A job whose permissions only read is not meant to write with the stored token.
	isCredential := func(name string) bool {
		return !strings.EqualFold(name, credential.ForgeTokenName) || asked.ForgePermissions() == nil
	}
	return usesIdentity || writes || len(j.Capabilities()) > 0 || slices.ContainsFunc(secrets, isCredential)
}
