package forge

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"sync"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

// MaxConcurrentRequests is the number of requests to one forge for which a Pool keeps connections.
const MaxConcurrentRequests = 32

// Pool returns the clients of the forges in the replicated state. It keeps them, so that they reuse their connections
// and a GitHub App its tokens. It is safe for concurrent use.
type Pool struct {
	open func(sealedFor string, sealed []byte) (string, error)

	mu      sync.Mutex
	clients map[string]pooled // by the forge's name

	recent quotaCache
}

type pooled struct {
	Client
	cfg       Config // without the transport
	caBundle  string
	transport *http.Transport
}

// NewPool returns a Pool. open decrypts a secret that was encrypted for the name sealedFor.
func NewPool(open func(sealedFor string, sealed []byte) (string, error)) *Pool {
	return &Pool{open: open, clients: make(map[string]pooled)}
}

// Client returns the client for a forge's credentials.
func (p *Pool) Client(c *fsm.ForgeCredentials) (Client, error) {
	secret, err := p.open(c.SealedFor(), c.Sealed)
	if err != nil {
		return nil, fmt.Errorf("decrypt the forge's credentials: %w", err)
	}
	cfg := Config{Kind: c.Kind, APIURL: c.URL, Secret: secret, AppID: c.AppID}
	p.mu.Lock()
	defer p.mu.Unlock()
	old, ok := p.clients[c.Name]
	if ok && old.cfg == cfg && old.caBundle == c.CABundle {
		return old.Client, nil
	}
	next := pooled{cfg: cfg, caBundle: c.CABundle, transport: tlstrust.NewTransport(c.CABundle)}
	next.transport.MaxIdleConnsPerHost = MaxConcurrentRequests
	cfg.Transport = next.transport
	if next.Client, err = New(cfg); err != nil {
		return nil, err
	}
	if ok {
		old.transport.CloseIdleConnections()
	}
	p.clients[c.Name] = next
	return next.Client, nil
}

// CloneLogin returns USER:TOKEN for fetching the repository with this path from a connected forge.
func (p *Pool) CloneLogin(ctx context.Context, c *fsm.ForgeCredentials, path string) (string, error) {
	client, err := p.Client(c)
	if err != nil {
		return "", err
	}
	user, password, err := client.CloneLogin(ctx, path)
	if err != nil {
		return "", cloneLoginError(path, err)
	}
	return user + ":" + password, nil
}

// RenewCloneLogin replaces the result of CloneLogin. It returns false if the forge's token is fixed.
func (p *Pool) RenewCloneLogin(ctx context.Context, c *fsm.ForgeCredentials, path string) (bool, error) {
	client, err := p.Client(c)
	app, ok := client.(App)
	if !ok {
		return false, err
	}

	if err := app.RenewCloneLogin(ctx, path); err != nil {
		return false, cloneLoginError(path, err)
	}
	return true, nil
}

func cloneLoginError(path string, err error) error {
	return fmt.Errorf("get a token for %s from the forge: %w", path, cmp.Or(Outage(err), err))
}

// CloseIdleConnections closes the connections that are not in use. The pool remains usable.
func (p *Pool) CloseIdleConnections() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.clients {
		c.transport.CloseIdleConnections()
	}
}
