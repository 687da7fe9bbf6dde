package gateway

// Secrets stay encrypted in a worker's ledger, as on a node. The leader only exchanges the key.

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/checkpoint"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/secret"
)

// reseal encrypts a value for another box. It returns a value that nothing can decrypt if from cannot, under any of the
// scopes and names. The job then fails with the same message as on a node.
func reseal(sealed []byte, from, to *secret.Box, scopes []string, names ...string) (_ []byte, ok bool) {
	if len(sealed) == 0 {
		return nil, true
	}
	for _, name := range names {
		for _, scope := range scopes {
			if value, err := from.Open(scope, name, sealed); err == nil {
				resealed, err := to.Seal(scope, name, value)
				return resealed, err == nil
			}
		}
	}
	return []byte{0}, false
}

// resealWork replaces all encrypted values in w. It modifies no map, slice or struct that w has shared with the state.
func resealWork(w *link.Work, from, to *secret.Box) {
	scopes := fsm.SecretScopes(w.Commit.Repo)
	secrets, registries := make(map[string][]byte), make(map[string][]byte)
	for name, sealed := range w.Secrets {
		secrets[name], _ = reseal(sealed, from, to, scopes, name, fsm.EnvironmentSecret(w.Spec.Environment, name))
	}
	for host, sealed := range w.Registries {
		registries[host], _ = reseal(sealed, from, to, scopes, fsm.RegistrySecret(host))
	}
	w.Secrets, w.Registries, w.Checkpoints = secrets, registries, slices.Clone(w.Checkpoints)
	for i := range w.Checkpoints {
		resealCheckpoint(&w.Checkpoints[i], from, to)
	}
	if w.Access != nil {
		access, own := *w.Access, []string{w.Access.Repo}
		access.Credentials, _ = reseal(access.Credentials, from, to, own, fsm.SealedSetting(settings.CloneCredentials))
		access.DeployKey, _ = reseal(access.DeployKey, from, to, own, fsm.SealedSetting(settings.DeployKey))
		w.Access = &access
	}
}

func resealCheckpoint(c *fsm.Checkpoint, from, to *secret.Box) (ok bool) {
	c.Key, ok = reseal(c.Key, from, to, []string{""}, checkpoint.KeyName(c.Blob.Digest))
	return ok
}

// resealReport replaces the keys of the checkpoints in a report. It returns false if the report is only an invalid
// checkpoint.
func resealReport(r *link.Report, from, to *secret.Box) bool {
	if r.Outcome != nil {
		var valid []fsm.Checkpoint
		for _, c := range r.Outcome.Checkpoints {
			if resealCheckpoint(&c, from, to) {
				valid = append(valid, c)
			}
		}
		r.Outcome.Checkpoints = valid
	}
	return r.Checkpoint == nil || resealCheckpoint(r.Checkpoint, from, to)
}
