package checkout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Access holds a repository's own credentials. They replace those of the node, and are offered only to the server in
// URL.
type Access struct {
	URL         string // the repository's clone URL
	Credentials string // USER:TOKEN for HTTP, or empty
	Key         string // a private key for SSH, or empty
	// HostKeys holds the SSH server's keys, in the format of known_hosts. If it is empty and Key is set, the node
	// records the server's key on the first connection and rejects any other key later.
	HostKeys string
	// Submodules is true if submodules on the same server also get the credentials. So does another repository's URL
	// in .lfsconfig.
	Submodules bool
	// Forge, if not nil, supplies the credentials for HTTP if Credentials is empty. Submodules never get those.
	Forge LoginSource
	// Err is set if the credentials cannot be read. Every connection to the server then fails with it.
	Err error
	// Anonymous sends no HTTP credentials, not even those of the node, and uses mirrors that hold only what was fetched
	// in this way. The other fields must be empty.
	Anonymous bool
}

// LoginSource supplies credentials that can expire. It is asked before each git command.
type LoginSource interface {
	// Login returns USER:TOKEN. Its error wraps ErrAuth, or ErrTransport if a retry can succeed.
	Login(ctx context.Context) (string, error)
}

// loginRenewer is a LoginSource that can replace its credentials before they expire.
type loginRenewer interface {
	// Renew reports whether Login now returns new credentials. Its error is like that of Login.
	Renew(ctx context.Context) (bool, error)
}

type accessKey struct{}

// WithAccess returns a context with which the methods of Mirrors use a repository's credentials.
func WithAccess(ctx context.Context, access Access) context.Context {
	return context.WithValue(ctx, accessKey{}, access)
}

func isAnonymous(ctx context.Context) bool {
	access, _ := ctx.Value(accessKey{}).(Access)
	return access.Anonymous
}

// accessFor returns the credentials in ctx if r may receive them, and otherwise the zero Access.
func accessFor(ctx context.Context, r *remote) Access {
	access, ok := ctx.Value(accessKey{}).(Access)
	if !ok || r == nil || r.anonymous || r.superproject != "" && !access.Submodules {
		return Access{}
	}
	own, err := parseRemote(access.URL, allProtocols)
	upgraded := own.scheme == "http" && r.scheme == "https"
	if err != nil || own.authority() != r.authority() || own.scheme != r.scheme && !upgraded {
		return Access{}
	}
	return access
}

// usesForge reports whether the credentials for r come from a.Forge. a is a result of accessFor.
func (a Access) usesForge(r *remote) bool {
	return a.Credentials == "" && a.Forge != nil && r.isHTTP() && r.superproject == ""
}

// runRenewing is like runOnce, but runs git again if the server has refused a token that the forge can replace. GitHub
// revokes the tokens of an App that is installed again, and can refuse a new token for some seconds.
func (g git) runRenewing(ctx context.Context, inv invocation, args []string) error {
	err := g.runOnce(ctx, inv, args)

	gitErr, failed := errors.AsType[*gitError](err)
	access := accessFor(ctx, inv.remote)
	source, canRenew := access.Forge.(loginRenewer)
	if !failed || !canRenew || !access.usesForge(inv.remote) || !gitErr.isRefusal() {
		return err
	}

	switch renewed, renewErr := source.Renew(ctx); {
	case renewErr != nil:
		return renewErr
	case !renewed:
		return err
	}
	return g.runOnce(ctx, inv, args)
}

// isRefusal reports whether the server has refused access. GitHub responds as if the repository did not exist.
func (e *gitError) isRefusal() bool {
	return errors.Is(e.kind, ErrAuth) || errors.Is(e.kind, ErrNotFound) && containsAny(e.stderr, "fatal: repository '")
}

const (
	// sshCommand is the GIT_SSH_COMMAND of a repository without its own keys.
	sshCommand = "ssh -o BatchMode=yes -o ConnectTimeout=20 -o ServerAliveInterval=15 -o ForwardAgent=no"
	// keysDir holds the key files of running git processes. It is in Config.Dir, and Open empties it.
	keysDir = ".keys"
	// knownHostsFile holds the host keys that were accepted on first use. It is in Config.Dir.
	knownHostsFile = ".known_hosts"
)

// withAccess adds a repository's credentials to inv. The caller must call cleanup after git has exited.
func (g git) withAccess(ctx context.Context, inv invocation) (_ invocation, cleanup func(), err error) {
	if inv.remote != nil && isAnonymous(ctx) {
		inv.remote = new(*inv.remote)
		inv.remote.anonymous = true
	}
	access := accessFor(ctx, inv.remote)
	if access.Err != nil {
		return inv, nil, fmt.Errorf("%w: %w", ErrAuth, access.Err)
	}
	inv.login = access.Credentials
	if access.usesForge(inv.remote) {
		if inv.login, err = access.Forge.Login(ctx); err != nil {
			return inv, nil, err
		}
	}
	if access.Key == "" && access.HostKeys == "" || inv.remote.scheme != "ssh" {
		return inv, func() {}, nil
	}
	root := filepath.Dir(g.home)
	dir, err := os.MkdirTemp(filepath.Join(root, keysDir), "")
	if err != nil {
		return inv, nil, fmt.Errorf("store the SSH keys: %w", err)
	}
	cleanup = func() { _ = os.RemoveAll(dir) } // the next Open removes what remains
	options, err := access.sshOptions(dir, filepath.Join(root, knownHostsFile))
	if err != nil {
		cleanup()
		return inv, nil, fmt.Errorf("store the SSH keys: %w", err)
	}
	command := sshCommand
	for _, option := range options {
		command += " -o '" + strings.ReplaceAll(option, "'", `'\''`) + "'"
	}
	inv.env = append([]string{"GIT_SSH_COMMAND=" + command}, inv.env...)
	return inv, cleanup, nil
}

// sshOptions writes the keys to files in dir, and returns the options with which ssh uses them.
func (a Access) sshOptions(dir, knownHosts string) (options []string, err error) {
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		text = strings.TrimSpace(strings.ReplaceAll(text, "\r\n", "\n")) + "\n" // ssh requires this form
		err = errors.Join(err, os.WriteFile(path, []byte(text), 0o600))
		return sshPath(path)
	}
	options = []string{"ControlPath=none", "UpdateHostKeys=no", "LogLevel=ERROR"}
	if a.Key != "" {
		options = append(options, "IdentityFile="+write("key", a.Key), "IdentitiesOnly=yes", "IdentityAgent=none")
	}
	if a.HostKeys == "" { // ssh adds new keys to the first file
		return append(options, "StrictHostKeyChecking=accept-new",
			"UserKnownHostsFile="+sshPath(knownHosts)+" ~/.ssh/known_hosts"), err
	}
	options = append(options, "StrictHostKeyChecking=yes", "GlobalKnownHostsFile=/dev/null",
		"UserKnownHostsFile="+write("known_hosts", a.HostKeys))
	return options, err
}

// sshPath quotes a path for an option of ssh.
func sshPath(path string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "%", "%%").Replace(path) + `"`
}

// clearKeys removes the key files that a crash has left in the directory of the mirrors.
func clearKeys(root string) error {
	dir := filepath.Join(root, keysDir)
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return fmt.Errorf("open mirrors: %w", err)
	}
	return nil
}
