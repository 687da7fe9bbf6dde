package plan

import "github.com/codepr/narwhal/internal/job/credential"

// credentials returns what the job may ask for, within the limits of its callers.
func (d *decl) credentials() *credential.Spec {
	return d.file.Credentials(d.job, len(d.level.Calls) > 0, d.level.Credentials)
}

// warnWithheldIDTokens reports a job that asks for ID tokens, if a caller without "permissions" does not pass them on.
func (d *decl) warnWithheldIDTokens() {
	if d.file.Credentials(d.job, false, nil).WantsIDTokens() && !d.credentials().WantsIDTokens() {
		d.warnf("permissions", `the job gets no ID tokens; add "id-token: write" to the job that calls this workflow`)
	}
}
