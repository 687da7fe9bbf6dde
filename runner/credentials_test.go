package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// newCredentialJob returns a runner whose leader numbers its tokens, and a job with its side of the queue.
func newCredentialJob(t *testing.T) (*Runner, executor.Task, *channel.CredentialClient) {
	var issued atomic.Int64
	reverse := strings.NewReplacer("token", "nekot", "nekot", "token")
	r := &Runner{cfg: Config{
		Seal:   func(_, _, value string) ([]byte, error) { return []byte(reverse.Replace(value)), nil },
		Unseal: func(_, _ string, sealed []byte) (string, error) { return reverse.Replace(string(sealed)), nil },
		Credentials: func(_ context.Context, _ fsm.AttemptRef, request credential.Request) (credential.Response, error) {
			switch request.Kind {
			case credential.IDToken:
				return credential.Response{Value: fmt.Sprint("token-", issued.Add(1))}, nil
			case credential.VaultSecrets:
				return credential.Response{Secrets: map[string]string{"DB": "password"}}, nil
			}
			return credential.Response{}, errors.New("refused by the leader")
		},
	}}
	task := executor.Task{Dir: t.TempDir(), Work: link.Work{Spec: &pipeline.Job{Credentials: &credential.Spec{}}}}
	client := &channel.CredentialClient{In: filepath.Join(task.Dir, executor.InDir), Out: filepath.Join(task.Dir, executor.OutDir)}
	if err := errors.Join(os.Mkdir(client.In, 0o755), os.Mkdir(client.Out, 0o755)); err != nil {
		t.Fatal(err)
	}
	return r, task, client
}

func TestCredentialsAcrossARestart(t *testing.T) {
	r, task, client := newCredentialJob(t)
	get := func(kind credential.Kind) string {
		response, err := client.Get(t.Context(), credential.Request{Kind: kind})
		if err != nil {
			return err.Error()
		}
		return response.Value
	}
	finish := r.serveCredentials(t.Context(), task, t.Logf)
	for _, c := range []struct {
		kind credential.Kind
		want string
	}{{credential.IDToken, "token-1"}, {"other", "refused by the leader"}, {credential.VaultSecrets, "only before a job starts"}} {
		if got := get(c.kind); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.kind, got, c.want)
		}
	}
	finish()

	finish = r.serveCredentials(t.Context(), task, t.Logf)
	if got := get(credential.IDToken); got != "token-2" {
		t.Errorf("after the restart, got %q", got)
	}
	if got := finish().Mask().String("token-1 token-2"); got != "*** ***" {
		t.Errorf("a report would have %q", got)
	}
}

func TestVaultSecretsAfterARestart(t *testing.T) {
	r, task, _ := newCredentialJob(t)
	task.Work.VaultSecrets = []string{"DB"}
	waiting := task
	if err := r.rereadVaultSecrets(t.Context(), &waiting); err != nil || waiting.Secrets["DB"] != "password" || !waiting.SecretsKnown() {
		t.Errorf("a job that has not begun gets %v: %v", waiting.Secrets, err)
	}
	if err := os.WriteFile(filepath.Join(task.Dir, journalFile), []byte(`{"kind":"begun"}`+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := r.rereadVaultSecrets(t.Context(), &task); err != nil || task.SecretsKnown() {
		t.Errorf("a job that has begun gets %v: %v", task.Secrets, err)
	}
}

func TestJobWaitsForItsForgeToken(t *testing.T) {
	const down = "connection refused"
	for _, tt := range []struct {
		work     link.Work
		response string
		waits    bool
	}{
		{link.Work{ForgeToken: true, MayWait: true}, down, true},
		{link.Work{ForgeToken: true, MayWait: true}, "Forbidden: the installation is suspended", false},
		{link.Work{ForgeToken: true, OutageTries: 180}, down, true},
		{link.Work{ForgeToken: true}, down, false},
		{link.Work{MayWait: true}, down, false},
	} {
		leader := func(context.Context, fsm.AttemptRef, credential.Request) (credential.Response, error) {
			return credential.Response{}, errors.New(tt.response)
		}
		r := &Runner{cfg: Config{Credentials: leader}}

		if err := r.prepareForgeToken(t.Context(), executor.Task{Work: tt.work}); (err != nil) != tt.waits {
			t.Errorf("token %v, may wait %v, %s: got %v", tt.work.ForgeToken, tt.work.MayWait, tt.response, err)
		}
	}
}

func TestRefusedVaultSecretIsEmpty(t *testing.T) {
	r, task, _ := newCredentialJob(t)
	r.cfg.Credentials = func(context.Context, fsm.AttemptRef, credential.Request) (credential.Response, error) {
		return credential.Response{Secrets: map[string]string{"DB": ""}, Warning: "refused"}, nil
	}
	task.Work.VaultSecrets = []string{"DB"}

	err := r.readVaultSecrets(t.Context(), &task)
	if err != nil || !task.SecretsKnown() || task.Mask() != nil || len(task.Work.Notices) != 1 {
		t.Errorf("got the secrets %v and the notices %q: %v", task.Secrets, task.Work.Notices, err)
	}
}
