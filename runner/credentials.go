package runner

// This file passes the requests of a job for credentials to the leader, which decides about them.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// sealedCredential is the name for which CredentialResponse.NodeCopy is encrypted. No secret can have it.
const sealedCredential = "credential/issued"

// serveCredentials handles the job's requests until finish is called. finish returns the task with the issued values
// among its secrets, so that they are masked in the job's reports.
func (r *Runner) serveCredentials(ctx context.Context, t executor.Task, logf logFunc) (finish func() executor.Task) {
	if t.Work.Spec.Workflow == nil && t.Work.Spec.Credentials == nil && !t.Work.ForgeToken {
		return func() executor.Task { return t }
	}
	ctx, cancel := context.WithCancel(ctx)
	var serving sync.WaitGroup
	serving.Go(func() { r.relayCredentials(ctx, t, logf) })
	return func() executor.Task {
		cancel()
		serving.Wait()
		return r.withIssued(t)
	}
}

func (r *Runner) relayCredentials(ctx context.Context, t executor.Task, logf logFunc) {
	in := filepath.Join(t.Dir, executor.InDir)
	wakeup := channel.OpenWakeup(in, channel.CredentialWakeup)
	defer wakeup.Close()

	for n := len(credentialResponses(t)) + 1; n <= channel.MaxCredentials; {
		request, err := readOutputJSON[channel.CredentialRequest](t, channel.CredentialFile(n), channel.MaxRequestSize)
		if errors.Is(err, fs.ErrNotExist) || lacksDescriptors(err) {
			if !wakeup.Wait(ctx, requestPollInterval) {
				return
			}
			continue
		}
		var response channel.CredentialResponse
		if err == nil {
			response, err = r.encryptedCredential(ctx, t, request)
		}
		if ctx.Err() != nil {
			return // if narwhal is restarting, the next process handles the request
		}
		if err != nil {
			response = channel.CredentialResponse{Error: err.Error()}
		}
		if err := channel.WriteJSON(in, channel.CredentialFile(n), response); err != nil {
			logf("cannot respond to a request for a token; retrying: %v", err)
			backoff.Sleep(ctx, 200*requestPollInterval)
			continue
		}
		n++
	}
}

func (r *Runner) encryptedCredential(
	ctx context.Context, t executor.Task, request channel.CredentialRequest,
) (file channel.CredentialResponse, err error) {
	if request.Kind == credential.VaultSecrets { // each step has only those that it names
		return file, errors.New("secrets in Vault are read only before a job starts")
	}
	response, err := r.cfg.Credentials(ctx, t.Ref, request.Request)
	if err != nil {
		return file, err
	}
	if file.NodeCopy, err = r.cfg.Seal("", sealedCredential, response.Value); err != nil {
		return file, err
	}
	file.Encrypted, err = request.Encrypt(response)
	return file, err
}

// credentialResponses returns the responses so far, also those of an earlier run of narwhal.
func credentialResponses(t executor.Task) (all []channel.CredentialResponse) {
	for {
		file := channel.CredentialFile(len(all) + 1)
		response, err := channel.ReadJSON[channel.CredentialResponse](filepath.Join(t.Dir, executor.InDir), file)
		if err != nil {
			return all
		}
		all = append(all, response)
	}
}

func (r *Runner) withIssued(t executor.Task) executor.Task {
	issued := make(map[string]string)
	for n, response := range credentialResponses(t) {
		if value, err := r.cfg.Unseal("", sealedCredential, response.NodeCopy); err == nil {
			issued[sealedCredential+strconv.Itoa(n)] = value
		}
	}
	if len(issued) > 0 && t.SecretsKnown() {
		maps.Copy(issued, t.Secrets)
		t.Secrets = issued
	}
	return t
}

// prepareForgeToken has the leader issue the job's token before the job starts. The job's own request then gets the same
// token. It returns only an outage, which fails the job when its wait ends. After a refusal, the job runs without a token.
func (r *Runner) prepareForgeToken(ctx context.Context, t executor.Task) error {
	leaderHandlesOutages := t.Work.MayWait || t.Work.OutageTries > 0
	if !t.Work.ForgeToken || !leaderHandlesOutages {
		return nil
	}

	_, err := r.cfg.Credentials(ctx, t.Ref, credential.Request{Kind: credential.ForgeToken})
	if err != nil && failedstart.IsOutage(err.Error()) {
		return err
	}
	return nil
}

// rereadVaultSecrets is readVaultSecrets after a restart. The values of a job that has begun stay unknown, because Vault
// could return others than the steps have.
func (r *Runner) rereadVaultSecrets(ctx context.Context, t *executor.Task) error {
	if len(t.Work.VaultSecrets) == 0 {
		return nil
	}
	if began, err := t.Began(); began || err != nil {
		return err
	}
	return r.readVaultSecrets(ctx, t)
}

// readVaultSecrets adds the job's secrets in Vault to the task, whose other secrets must be decrypted.
func (r *Runner) readVaultSecrets(ctx context.Context, t *executor.Task) error {
	if len(t.Work.VaultSecrets) == 0 {
		return nil
	}
	response, err := r.cfg.Credentials(ctx, t.Ref, credential.Request{Kind: credential.VaultSecrets})
	if err != nil {
		return fmt.Errorf("read secrets from Vault: %w", err)
	}
	secrets := make(map[string]string)
	maps.Copy(secrets, t.Secrets)
	for _, name := range t.Work.VaultSecrets {
		value, ok := response.Secrets[name]
		if !ok {
			return fmt.Errorf("secret %s is no longer read from Vault; retry the job", name)
		}
		secrets[name] = value
	}
	t.Secrets = secrets

	if response.Warning != "" {
		t.Work.Notices = append(slices.Clip(t.Work.Notices), response.Warning)
	}
	return nil
}
