package checkout

import (
	"context"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"
)

func TestAccessReachesOnlyItsServer(t *testing.T) {
	root := t.TempDir()
	lib := originAt(t, root, "lib.git", "sha1").commit("refs/heads/main", files{"l": "lib"})
	o := originAt(t, root, "api.git", "sha1")
	c := o.commitAt(o.commit("refs/heads/main", files{".gitmodules": gitmodules("lib", "../lib.git"), "lib": "=> " + lib}),
		"refs/heads/main")
	c.CloneURL = serve(t, root, (&authFilter{}).filter).URL + "/api.git"
	access := Access{URL: c.CloneURL, Credentials: user + ":" + secret}
	s := open(t)

	ctx := WithAccess(t.Context(), access)
	if err := s.Ensure(ctx, c); err != nil {
		t.Fatal(err)
	}
	if err := s.Checkout(ctx, c, withSubmodules, t.TempDir()); !errors.Is(err, ErrAuth) {
		t.Errorf("submodule without Access.Submodules: got %v, want ErrAuth", err)
	}
	access.Submodules = true
	ctx = WithAccess(t.Context(), access)
	if err := s.Checkout(ctx, c, withSubmodules, t.TempDir()); err != nil {
		t.Errorf("submodule with Access.Submodules: %v", err)
	}
	other := &authFilter{}
	_, err := s.Heads(ctx, serve(t, root, other.filter).URL+"/api.git")
	if !errors.Is(err, ErrAuth) || slices.Contains(other.seen, "Basic "+basic) {
		t.Errorf("another server got the headers %q, and the error is %v", other.seen, err)
	}
}

// renewingLogin is wrong until it has been renewed.
type renewingLogin struct {
	renewals int
	next     string
}

func (l *renewingLogin) Login(context.Context) (string, error) {
	if l.renewals == 0 {
		return user + ":revoked", nil
	}
	return l.next, nil
}

func (l *renewingLogin) Renew(context.Context) (bool, error) {
	l.renewals++
	return true, nil
}

func TestRefusedLoginIsRenewedOnce(t *testing.T) {
	root := t.TempDir()
	o := originAt(t, root, "api.git", "sha1")
	c := o.commitAt(o.commit("refs/heads/main", files{"a": "1"}), "refs/heads/main")

	for code, refusal := range map[int]error{http.StatusUnauthorized: ErrAuth, http.StatusNotFound: ErrNotFound} {
		c.CloneURL = serve(t, root, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			if r.Header.Get("Authorization") != "Basic "+basic {
				w.WriteHeader(code)
				return
			}
			next.ServeHTTP(w, r)
		}).URL + "/api.git"

		login := &renewingLogin{next: user + ":" + secret}
		err := open(t).Ensure(WithAccess(t.Context(), Access{URL: c.CloneURL, Forge: login}), c)
		if err != nil || login.renewals != 1 {
			t.Errorf("status %d: %d renewals, %v", code, login.renewals, err)
		}

		login = &renewingLogin{next: user + ":wrong"}
		_, err = open(t).Heads(WithAccess(t.Context(), Access{URL: c.CloneURL, Forge: login}), c.CloneURL)
		if !errors.Is(err, refusal) || login.renewals != 1 {
			t.Errorf("status %d for the new login too: %d renewals, %v", code, login.renewals, err)
		}
	}
}

func newSSHKey(t *testing.T) (signer ssh.Signer, private string) {
	t.Helper()
	_, key, err := ed25519.GenerateKey(nil)
	signer, signerErr := ssh.NewSignerFromKey(key)
	block, blockErr := ssh.MarshalPrivateKey(key, "")
	if err := errors.Join(err, signerErr, blockErr); err != nil {
		t.Fatal(err)
	}
	return signer, string(pem.EncodeToMemory(block))
}

// sshServer serves one repository to the holder of one key.
type sshServer struct {
	addr, repo string
	allowed    ssh.PublicKey
	hostKey    atomic.Pointer[ssh.Signer]
}

func serveSSH(t *testing.T, repo string, hostKey ssh.Signer, allowed ssh.PublicKey) *sshServer {
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &sshServer{addr: listener.Addr().String(), repo: repo, allowed: allowed}
	server.hostKey.Store(&hostKey)
	var running sync.WaitGroup
	running.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			running.Go(func() { server.serve(conn, &running) })
		}
	})
	t.Cleanup(func() { _ = listener.Close(); running.Wait() })
	return server
}

func (s *sshServer) serve(conn net.Conn, running *sync.WaitGroup) {
	defer func() { _ = conn.Close() }()
	config := &ssh.ServerConfig{PublicKeyCallback: func(_ ssh.ConnMetadata, key ssh.PublicKey) (*ssh.Permissions, error) {
		if !slices.Equal(key.Marshal(), s.allowed.Marshal()) {
			return nil, errors.New("unknown key")
		}
		return &ssh.Permissions{}, nil
	}}
	config.AddHostKey(*s.hostKey.Load())
	_, channels, global, err := ssh.NewServerConn(conn, config)
	if err != nil {
		return
	}
	running.Go(func() { ssh.DiscardRequests(global) })
	for requested := range channels {
		channel, requests, err := requested.Accept()
		if err != nil {
			return
		}
		for request := range requests {
			if _ = request.Reply(request.Type == "exec", nil); request.Type == "exec" {
				cmd := exec.CommandContext(context.Background(), "git", "upload-pack", s.repo)
				cmd.Stdin, cmd.Stdout = channel, channel
				_ = cmd.Run() // the client reports a failure
				_, _ = channel.SendRequest("exit-status", false, make([]byte, 4))
				_ = channel.Close()
			}
		}
	}
}

func TestDeployKeyAndHostKeys(t *testing.T) {
	o := newOrigin(t)
	c := o.commitAt(o.commit("refs/heads/trunk", files{"a": "1"}), "refs/heads/trunk")
	o.git("symbolic-ref", "HEAD", "refs/heads/trunk")
	client, key := newSSHKey(t)
	hostKey, wrongKey := newSSHKey(t)
	server := serveSSH(t, o.dir, hostKey, client.PublicKey())
	c.CloneURL = "ssh://git@" + server.addr + "/acme/api.git"
	s := open(t, func(cfg *Config) { cfg.Protocols, cfg.Dir = []string{"ssh"}, cfg.Dir+` it's 100%d` })
	with := func(key, hostKeys string) context.Context {
		return WithAccess(t.Context(), Access{URL: c.CloneURL, Key: key, HostKeys: hostKeys})
	}
	wantDenied := func(ctx context.Context, hint string) {
		t.Helper()
		if _, err := s.Heads(ctx, c.CloneURL); !errors.Is(err, ErrAuth) || !strings.Contains(err.Error(), hint) {
			t.Errorf("got %v, want ErrAuth with %q", err, hint)
		}
	}

	wantDenied(with(wrongKey, ""), "--deploy-key")
	if err := s.Ensure(with(strings.ReplaceAll(strings.TrimSpace(key), "\n", "\r\n"), ""), c); err != nil {
		t.Fatal(err)
	}
	newHostKey, _ := newSSHKey(t)
	server.hostKey.Store(&newHostKey)
	wantDenied(with(key, ""), "--host-keys-file")
	wantDenied(with(key, knownhosts.Line([]string{server.addr}, hostKey.PublicKey())), "--host-keys-file")
	ref, err := s.DefaultRef(with(key, knownhosts.Line([]string{server.addr}, newHostKey.PublicKey())), c.CloneURL)
	if err != nil || ref != "refs/heads/trunk" {
		t.Errorf("with the new host key: got %q and %v, want refs/heads/trunk", ref, err)
	}
	if left, err := os.ReadDir(filepath.Join(s.cfg.Dir, keysDir)); err != nil || len(left) > 0 {
		t.Errorf("key files remain: %v, %v", left, err)
	}
}
