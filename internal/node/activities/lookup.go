package activities

// This file completes the commit of a webhook with facts that only the forge's API has.

import (
	"context"
	"crypto/sha256"
	"strconv"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

const (
	maxAnswers = 10_000
	// answerLifetime lets a renamed account be noticed. failureLifetime keeps a forge that hangs from delaying each webhook.
	answerLifetime  = time.Hour
	failureLifetime = time.Minute
)

// Lookup asks forges for facts, and keeps the answers. It is safe for concurrent use.
type Lookup struct {
	client  ClientFunc
	open    func(repo, name string, sealed []byte) (string, error)
	answers *lru.Cache[string, answer]
}

type answer struct {
	value   string // empty after a failure
	expires time.Time
}

// NewLookup returns a Lookup. open decrypts a secret.
func NewLookup(client ClientFunc, open func(repo, name string, sealed []byte) (string, error)) *Lookup {
	answers, _ := lru.New[string, answer](maxAnswers) // fails only if the size is not positive
	return &Lookup{client: client, open: open, answers: answers}
}

// complete returns a command with Commit.TokenAccount and RepoFacts.IsFork, as far as the forge tells them. l may be nil.
func (l *Lookup) complete(ctx context.Context, s *fsm.State, command fsm.Command) fsm.Command {
	if l == nil || command.AddBuild == nil {
		return command
	}

	add := *command.AddBuild
	resolved := s.Resolved(&add).Commit
	add.Commit.TokenAccount = l.tokenAccount(ctx, s, resolved)
	if facts := &add.Commit.Facts; facts.ID != "" && facts.IsFork == "" {
		facts.IsFork = l.isFork(ctx, s, resolved)
	}

	command.AddBuild = &add
	return command
}

// tokenAccount returns the login of the stored secret GITHUB_TOKEN, or "". It sends the token only to a forge that an
// admin of the cluster has set.
func (l *Lookup) tokenAccount(ctx context.Context, s *fsm.State, c fsm.Commit) string {
	secret, isStored := s.Secret(c.Repo, credential.ForgeTokenName)
	target, hasForge := s.ForgeOf(c)
	if !isStored || !hasForge {
		return ""
	}

	digest := sha256.Sum256(secret.Sealed)
	return l.ask(ctx, "account "+target.URL+" "+string(digest[:]), func(ctx context.Context) (string, error) {
		token, err := l.open(secret.Repo, secret.Name, secret.Sealed)
		if err != nil {
			return "", err
		}

		transport := tlstrust.NewTransport(s.ForgeCredentials(target).CABundle)
		defer transport.CloseIdleConnections()
		client, err := forge.New(forge.Config{Kind: target.Kind, APIURL: target.URL, Secret: token, Transport: transport})
		if err != nil {
			return "", err
		}

		user, err := client.User(ctx)
		return user.Login, err
	})
}

// isFork returns RepoFacts.IsFork for a connected GitLab, whose webhooks lack it.
func (l *Lookup) isFork(ctx context.Context, s *fsm.State, c fsm.Commit) string {
	connected, path, ok := s.ConnectedForge(c.CloneURL)
	if !ok || connected.Kind != fsm.KindGitLab {
		return ""
	}

	return l.ask(ctx, "fork "+connected.URL+" "+path, func(ctx context.Context) (string, error) {
		client, err := l.client(s.ForgeCredentials(connected))
		if err != nil {
			return "", err
		}

		repo, err := client.Repository(ctx, path)
		return strconv.FormatBool(repo.IsFork), err
	})
}

// ask returns the answer for a key. After a failure, that is the previous answer, or "".
func (l *Lookup) ask(ctx context.Context, key string, request func(context.Context) (string, error)) string {
	known, _ := l.answers.Get(key)
	if time.Now().Before(known.expires) {
		return known.value
	}

	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	known.expires = time.Now().Add(failureLifetime)
	if value, err := request(ctx); err == nil {
		known = answer{value: value, expires: time.Now().Add(answerLifetime)}
	}

	l.answers.Add(key, known)
	return known.value
}
