package activities

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
)

func TestWebhookIsCompleted(t *testing.T) {
	g, fake, log := newGuard(t, "gitlab")
	secret := fsm.Secret{Repo: "acme/api", Name: credential.ForgeTokenName, Sealed: []byte("ann-writes"), By: "ann"}
	s, _ := fsm.Apply(g.State(), g.State().Index()+1, 1, []fsm.Command{{SetSecret: &fsm.SetSecret{Secret: secret}}})
	g.State = func() *fsm.State { return s }
	g.Lookup = NewLookup(g.Client, func(_, _ string, sealed []byte) (string, error) { return string(sealed), nil })

	push := pushTo(fake)
	push.AddBuild.Commit.Facts.ID = "1"
	push.AddBuild.Commit.TokenAccount = "claimed"
	before := fake.Requests()
	if _, err := g.ProposeBatch(t.Context(), []fsm.Command{push, push}); err != nil {
		t.Fatal(err)
	}

	for _, c := range log.calls[0] {
		if c.TokenAccount != "ann-writes" || c.Facts.IsFork != "false" {
			t.Errorf("account %q, fork %q", c.TokenAccount, c.Facts.IsFork)
		}
	}
	if n := fake.Requests() - before; n != 2 {
		t.Errorf("%d requests, want one for each fact", n)
	}
}
