package checkout

// A worker has no credentials for its repositories, and may be unable to reach their servers. Its git therefore fetches
// from a node's mirror, over a connection that it inherits as a file descriptor.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/codepr/narwhal/fsm"
)

// relayURL makes git use the first of a command's extra files.
const relayURL = "fd::3"

// relays reports whether a command fetches a build's own repository, and should do that through Config.Relay.
func (g git) relays(inv invocation, args []string) bool {
	r := inv.remote
	return g.relay != nil && r != nil && !r.anonymous && r.superproject == "" && slices.Contains(args, r.url)
}

// withRelay connects a command to a node. The caller must call cleanup after git has exited.
func (g git) withRelay(ctx context.Context, inv invocation, args []string) (_ invocation, cleanup func(), err error) {
	conn, err := g.relay(ctx, inv.remote.url, scopeOf(ctx).Peers)
	if err != nil {
		return inv, nil, err
	}
	fds, err := socketPair()
	if err != nil {
		return inv, nil, errors.Join(fmt.Errorf("connect git to a node: %w", err), conn.Close())
	}
	own := os.NewFile(uintptr(fds[0]), "relay")
	inv.relay, inv.protocol = os.NewFile(uintptr(fds[1]), "git"), "fd"
	args[slices.Index(args, inv.remote.url)] = relayURL
	var copies sync.WaitGroup
	copies.Go(func() { // git reports a broken connection
		// Git closes its half after the last request, and waits for the server to exit. A tunnel cannot pass that on, but
		// an empty request has the same effect.
		_, _ = io.Copy(conn, io.MultiReader(own, strings.NewReader("0000")))
	})
	copies.Go(func() {
		_, _ = io.Copy(own, conn)
		_ = own.Close()
	})
	return inv, func() {
		_, _, _ = conn.Close(), own.Close(), inv.relay.Close()
		copies.Wait()
	}, nil
}

// socketPair returns two connected sockets that no child process inherits by accident. The first does not block, so that
// Close interrupts its readers.
func socketPair() ([2]int, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return fds, err
	}
	syscall.CloseOnExec(fds[0])
	syscall.CloseOnExec(fds[1])
	_ = syscall.SetNonblock(fds[0], true) // it fails only for an invalid descriptor
	return fds, nil
}

// UploadPack serves the mirror of a fetched commit to the Config.Relay of a worker. It can only be read. UploadPack closes
// conn.
func (s *Mirrors) UploadPack(ctx context.Context, c fsm.Commit, conn io.ReadWriteCloser) error {
	var requests sync.WaitGroup
	defer requests.Wait()
	defer conn.Close()
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return err
	}
	stdin, toGit, err := os.Pipe() // with any other reader, the command would wait for conn after git has exited
	if err != nil {
		return err
	}
	defer stdin.Close()
	requests.Go(func() {
		_, _ = io.Copy(toGit, conn)
		_ = toGit.Close()
	})
	inv := invocation{
		gitDir: m.dir, stdin: stdin, stdout: conn, env: []string{"GIT_PROTOCOL=version=2"},
		config: [][2]string{{"uploadpack.hideRefs", "refs/narwhal"}, {"uploadpack.hideRefs", "refs/peer"}},
	}
	return s.git.run(ctx, inv, "upload-pack", "--strict", m.dir)
}
