package checkout

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/gitversion"
)

// hardening is the configuration of every git process. It is passed in the environment, so it
// overrides all files and reaches child processes. Older versions of git ignore the keys that they
// do not know.
var hardening = [][2]string{
	{"core.hooksPath", "/dev/null"},
	{"core.fsmonitor", ""}, // git before 2.36 runs "false" as a command
	{"core.attributesFile", "/dev/null"},
	{"core.excludesFile", "/dev/null"},
	{"core.protectHFS", "true"},
	{"core.protectNTFS", "true"},
	{"core.askPass", ""},
	{"core.pager", "cat"},
	{"safe.bareRepository", "explicit"},
	{"credential.helper", ""},
	{"transfer.credentialsInUrl", "die"},
	{"http.followRedirects", "false"}, // see redirect.go
	{"http.lowSpeedLimit", "1000"},    // abort a transfer below this many bytes per second
	{"http.lowSpeedTime", "30"},       // for this many seconds
	{"submodule.recurse", "false"},
	{"fetch.recurseSubmodules", "false"},
	{"advice.detachedHead", "false"},
	{"index.threads", "1"},    // many builds share few cores
	{"checkout.workers", "2"}, // a sixth faster for 1,700 files; small trees use one worker
	// Always store a fetch as a pack, which is installed atomically and synced. With loose objects, an interrupted
	// fetch could leave a commit without its tree.
	{"fetch.unpackLimit", "1"},
	{"transfer.unpackLimit", "1"},
	{"core.fsync", "committed,-loose-object"},
	// Fetched objects are checked, except for toleratedDefects.
	{"fetch.fsckObjects", "true"},
	{"transfer.fsckObjects", "true"},
	// No background maintenance and no pruning, because workspaces share the mirror's objects.
	{"gc.auto", "0"},
	{"gc.pruneExpire", "never"},
	{"maintenance.auto", "false"},
}

// toleratedDefects lists the fsck messages for defects that old importers and tools left in real histories, and that
// cannot affect a checkout. The checks of paths, of the order and uniqueness of tree entries, and of .gitmodules and
// .gitattributes stay on: they protect the host. git exits if it does not know a name, so each must exist in git
// 2.30.
var toleratedDefects = [...]string{
	"badDate", "badDateOverflow", "badEmail", "badName", "badTimezone", "zeroPaddedDate",
	"missingAuthor", "multipleAuthors", "missingCommitter", "missingEmail", "missingNameBeforeEmail",
	"missingSpaceBeforeDate", "missingSpaceBeforeEmail", "nulInCommit",
	"badTagName", "missingTaggerEntry", "badFilemode", "zeroPaddedFilemode", "nullSha1",
}

// toleratedArg formats toleratedDefects for the --strict option of git index-pack.
func toleratedArg() string { return strings.Join(toleratedDefects[:], "=ignore,") + "=ignore" }

// configParameters encodes hardening, toleratedDefects and extra for GIT_CONFIG_PARAMETERS, the variable behind "git
// -c". The alternatives do not work: GIT_CONFIG_COUNT needs git 2.31, and arguments would expose credentials.
func configParameters(extra [][2]string) string {
	var params []string
	for _, kv := range slices.Concat(hardening, extra) {
		params = append(params, "'"+strings.ReplaceAll(kv[0]+"="+kv[1], "'", `'\''`)+"'")
	}
	for _, id := range toleratedDefects {
		params = append(params, "'fetch.fsck."+id+"=ignore'")
	}
	return strings.Join(params, " ")
}

// git runs the git command line. Its only state is the connections of direct fetches.
type git struct {
	program gitversion.Git
	root    *rootDir
	home    string // HOME; an empty directory
	env     []string
	allowed string // GIT_ALLOW_PROTOCOL
	timeout time.Duration
	creds   func(url string) (user, secret string, ok bool)
	http    *httpClients
	relay   func(ctx context.Context, url string, nodes []fsm.NodeID) (io.ReadWriteCloser, error)
}

func newGit(program gitversion.Git, root *rootDir, cfg Config) git {
	home := filepath.Join(root.path, homeDir)
	env := append([]string{"PATH=/usr/local/bin:/usr/bin:/bin"}, cfg.Env...)
	env = append(env,
		// Git before 2.32 ignores GIT_CONFIG_GLOBAL and reads the user's configuration from here.
		"HOME="+home, "XDG_CONFIG_HOME="+home, "LC_ALL=C",
		"GIT_CONFIG_NOSYSTEM=1", "GIT_CONFIG_SYSTEM=/dev/null", "GIT_CONFIG_GLOBAL=/dev/null",
		"GIT_ATTR_NOSYSTEM=1", "GIT_NO_REPLACE_OBJECTS=1", "GIT_TEMPLATE_DIR=",
		"GIT_TERMINAL_PROMPT=0", "GIT_ASKPASS=", "SSH_ASKPASS=", "GIT_LFS_SKIP_SMUDGE=1",
		"GIT_SSH_COMMAND="+sshCommand,
		"GIT_SSH_VARIANT=ssh",
	)
	return git{
		program: program, root: root, home: home, env: env, timeout: cfg.Timeout, creds: cfg.Credentials,
		allowed: strings.Join(cfg.Protocols, ":"), http: &httpClients{}, relay: cfg.Relay,
	}
}

// invocation holds the options for one run of git.
type invocation struct {
	gitDir   string // --git-dir, always explicit
	workTree string // --work-tree and the working directory; may be empty
	remote   *remote
	login    string   // USER:TOKEN of the repository, which replaces the credentials of the node
	lfs      bool     // git-lfs runs, and gets the credentials from a helper
	lfsBasic bool     // git-lfs sends the credentials without waiting for 401
	relay    *os.File // the connection behind relayURL
	stdin    io.Reader
	protocol string // if set, overrides GIT_ALLOW_PROTOCOL
	config   [][2]string
	env      []string // additional variables
	stdout   io.Writer
	stderr   *truncatingBuffer // nil unless the caller needs more than the error
}

// httpLogin returns the HTTP credentials for inv's remote, if it has any.
func (g git) httpLogin(inv invocation) (user, secret string, ok bool) {
	if inv.remote == nil || !inv.remote.isHTTP() || inv.remote.anonymous {
		return "", "", false
	}
	user, secret, ok = strings.Cut(inv.login, ":")
	if !ok && g.creds != nil {
		return g.creds(cmp.Or(inv.remote.superproject, inv.remote.url))
	}
	return user, secret, ok
}

// basicAuth returns the encoded HTTP credentials for inv's remote and their secret part, or empty strings.
func (g git) basicAuth(inv invocation) (basic, secret string) {
	user, secret, ok := g.httpLogin(inv)
	if !ok {
		return "", ""
	}
	return base64.StdEncoding.EncodeToString([]byte(user + ":" + secret)), secret
}

// command prepares a git process without starting it.
func (g git) command(inv invocation, args []string) (cmd *exec.Cmd, secrets []string) {
	basic, secret := g.basicAuth(inv)
	secrets = []string{secret, basic}
	if inv.lfs {
		inv = g.withCredentialHelper(inv)
	} else if basic != "" {
		// The header is scoped to the scheme and host, so submodules on other hosts do not receive it.
		header := [2]string{"http." + inv.remote.origin() + ".extraHeader", "Authorization: Basic " + basic}
		inv.config = append(slices.Clip(inv.config), header)
	}
	allowed := g.allowed
	if inv.protocol != "" {
		allowed = inv.protocol
	}
	env := append(slices.Concat(g.env, inv.env), "GIT_ALLOW_PROTOCOL="+allowed, "GIT_CONFIG_PARAMETERS="+configParameters(inv.config))
	full := []string{"--git-dir=" + inv.gitDir}
	dir := inv.gitDir
	if inv.workTree != "" {
		full = append(full, "--work-tree="+inv.workTree)
		dir = inv.workTree
	}
	cmd = &exec.Cmd{Path: g.program.Path, Args: append(append([]string{"git"}, full...), args...), Dir: dir, Env: env}
	cmd.SysProcAttr = newProcessGroup()
	if inv.relay != nil {
		cmd.ExtraFiles = []*os.File{inv.relay}
	}
	return cmd, secrets
}

// runOnce is like run, but does not follow redirects. The error is a *gitError or the context's error.
func (g git) runOnce(ctx context.Context, inv invocation, args []string) error {
	if err := g.root.restore(); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, g.timeout)
	defer cancel()
	var cleanup func()
	var err error
	if !isAnonymous(ctx) && g.relays(inv, args) {
		args = slices.Clone(args)
		inv, cleanup, err = g.withRelay(ctx, inv, args)
	} else {
		inv, cleanup, err = g.withAccess(ctx, inv)
	}
	if err != nil {
		return err
	}
	defer cleanup()
	cmd, secrets := g.command(inv, args)
	stderr := cmp.Or(inv.stderr, &truncatingBuffer{limit: 8 << 10})
	cmd.Stdin, cmd.Stdout, cmd.Stderr = inv.stdin, inv.stdout, stderr
	cmd.WaitDelay = 5 * time.Second
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start git: %w", err)
	}
	pid := cmd.Process.Pid
	stop := context.AfterFunc(ctx, func() { killGroup(pid) })
	err = cmd.Wait()
	stop()
	if ctxErr := ctx.Err(); ctxErr != nil && err != nil {
		killGroup(pid)
		if errors.Is(ctxErr, context.DeadlineExceeded) {
			return &gitError{subcommand: args[0], stderr: "timed out", kind: ErrTransport}
		}
		return ctxErr
	}
	if err != nil {
		text := redact(strings.TrimSpace(stderr.String()), secrets...)
		gitErr := &gitError{subcommand: args[0], stderr: firstLines(text, err), kind: classify(text), remote: inv.remote}
		if bytes.Contains(stderr.tail, []byte(storedPackRejected)) {
			gitErr.kind, gitErr.storedPack = ErrCorrupt, true
		}
		return gitErr
	}
	return nil
}

func killGroup(pid int) {
	// An error means that the group has already exited.
	_ = syscall.Kill(-pid, syscall.SIGKILL)
}

// firstLines shortens git's error output for the build's page. The output includes text from the server, so control
// characters are removed.
func firstLines(stderr string, err error) string {
	if stderr == "" {
		return err.Error()
	}
	stderr, _, _ = strings.Cut(stderr, "\n\nPlease make sure you have") // markPermanent gives more specific advice
	lines := strings.FieldsFunc(stderr, func(r rune) bool { return r == '\n' })
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return -1
		}
		return r
	}, strings.Join(lines[:min(len(lines), 4)], "; "))
}

// tailSize is enough for git's last few messages.
const tailSize = 512

// truncatingBuffer keeps only the first limit bytes and the last tailSize bytes written to it, because a server can send
// unlimited output. The buffer is not embedded, because io.Copy would use its ReadFrom method and bypass the limit.
type truncatingBuffer struct {
	buf   bytes.Buffer
	limit int
	tail  []byte
}

func (b *truncatingBuffer) Write(p []byte) (int, error) {
	b.buf.Write(p[:max(0, min(len(p), b.limit-b.buf.Len()))])
	b.tail = append(b.tail, p[max(0, len(p)-tailSize):]...)
	b.tail = b.tail[max(0, len(b.tail)-tailSize):]
	return len(p), nil
}

func (b *truncatingBuffer) String() string { return b.buf.String() }
